package volumedir

import "context"

// CopyLive copies a directory to a new one while programs may write to it. So the files are not of one moment.
func CopyLive(ctx context.Context, from, to string) error {
	_, err := copyTree(ctx, from, to, true)
	return err
}
