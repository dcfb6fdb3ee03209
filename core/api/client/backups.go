package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/instarhq/instar/core"
)

// InitBackups creates or opens a restic repository, and makes it that of the cluster.
func (c *Client) InitBackups(ctx context.Context, w Write, want core.BackupInit) (core.BackupRepository, error) {
	return post[core.BackupRepository](ctx, c, http.MethodPut, "/v1/backup/repository", w, want)
}

// BackupRepository reads the repository of the cluster, with its schedules.
func (c *Client) BackupRepository(ctx context.Context) (core.BackupRepository, error) {
	return get[core.BackupRepository](ctx, c, "/v1/backup/repository", nil)
}

// RestoredServices says whether the services of a restored cluster serve again.
func (c *Client) RestoredServices(ctx context.Context) (core.RestoredServices, error) {
	return get[core.RestoredServices](ctx, c, "/v1/backup/restored", nil)
}

// ResumeBackups lets a restored cluster write to its repository again.
func (c *Client) ResumeBackups(ctx context.Context, w Write) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodPost, "/v1/backup/resume", w, nil)
}

// PutBackupSchedule creates or changes a schedule of backups.
func (c *Client) PutBackupSchedule(ctx context.Context, w Write, s core.BackupSchedule) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodPut, "/v1/backup/schedules/"+url.PathEscape(s.Name), w, s)
}

// DeleteBackupSchedule deletes a schedule. Its backups stay.
func (c *Client) DeleteBackupSchedule(ctx context.Context, w Write, name string) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodDelete, "/v1/backup/schedules/"+url.PathEscape(name), w, nil)
}

// CreateBackup begins a backup.
func (c *Client) CreateBackup(ctx context.Context, w Write) (core.BackupJobView, error) {
	return post[core.BackupJobView](ctx, c, http.MethodPost, "/v1/backups", w, nil)
}

// RemoveBackup begins to delete a backup.
func (c *Client) RemoveBackup(ctx context.Context, w Write, name string) (core.BackupJobView, error) {
	return post[core.BackupJobView](ctx, c, http.MethodDelete, "/v1/backups/"+url.PathEscape(name), w, nil)
}

// CheckBackups begins to verify the repository, and to read a percentage of its data.
func (c *Client) CheckBackups(ctx context.Context, w Write, percent int) (job core.BackupJobView, err error) {
	query := url.Values{"percent": {strconv.Itoa(percent)}}
	err = c.do(ctx, call{method: http.MethodPost, path: "/v1/backup/check", query: query, write: &w}, &job)
	return job, err
}

// RestoreFromBackup begins to restore the data of a service.
func (c *Client) RestoreFromBackup(
	ctx context.Context, w Write, service string, how core.BackupRestoreRequest,
) (core.BackupJobView, error) {
	return post[core.BackupJobView](ctx, c, http.MethodPost, "/v1/backup/restore/"+url.PathEscape(service), w, how)
}

// BackupJobs lists the running and the latest jobs on the repository.
func (c *Client) BackupJobs(ctx context.Context, list List) (core.Page[core.BackupJobView], error) {
	return get[core.Page[core.BackupJobView]](ctx, c, "/v1/backup/jobs", list.query())
}

// BackupJob reads a job, with its progress.
func (c *Client) BackupJob(ctx context.Context, name string) (core.BackupJobView, error) {
	return get[core.BackupJobView](ctx, c, "/v1/backup/jobs/"+url.PathEscape(name), nil)
}

// CancelBackupJob ends a job.
func (c *Client) CancelBackupJob(ctx context.Context, w Write, name string) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodPost, "/v1/backup/jobs/"+url.PathEscape(name)+"/cancel", w, nil)
}

// Backups lists the backups in the repository, the newest first.
func (c *Client) Backups(ctx context.Context) ([]core.BackupSummary, error) {
	list, err := get[core.BackupList](ctx, c, "/v1/backups", nil)
	return list.Items, err
}

// Backup reads the index of a backup. from is its name, a time in RFC 3339, or empty for the newest one.
func (c *Client) Backup(ctx context.Context, from string) (core.Backup, error) {
	return get[core.Backup](ctx, c, "/v1/backup/index", url.Values{"from": {from}})
}

// BackupFiles lists a directory of a backup.
func (c *Client) BackupFiles(ctx context.Context, from, path string) (core.BackupFiles, error) {
	return get[core.BackupFiles](ctx, c, "/v1/backup/files", url.Values{"from": {from}, "path": {path}})
}

// DownloadBackupFile writes a file of a backup to w, or a directory as a tar archive.
func (c *Client) DownloadBackupFile(ctx context.Context, w io.Writer, from, path string) error {
	query := url.Values{"from": {from}, "path": {path}}
	resp, err := c.send(ctx, call{method: http.MethodGet, path: "/v1/backup/file", query: query})
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }() // everything has been read, or failed
	if _, err := io.Copy(w, resp.Body); err != nil {
		return core.Errorf(core.CodeUnavailable, "the download of %s broke off: %w", path, err).
			WithHint("if the local disk is not the cause, instard's log has it")
	}
	return nil
}
