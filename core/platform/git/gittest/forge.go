package gittest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"unicode/utf8"
)

// The paths of the repository in the APIs.
const (
	gitHub = "/api/v3/repos/team/infra"
	gitLab = "/api/v4/projects/team%2Finfra"
	gitea  = "/api/v1/repos/team/infra"
)

// pageSize is small, so that tests need several pages.
const pageSize = 2

// MergeRequest is an open merge request.
type MergeRequest struct {
	Number       int
	Head, Target string
	Base         string // the common ancestor, which GitLab does not name
	Fork         bool
	Pipeline     int // the head pipeline on GitLab; 0: none
}

// Forge answers like GitHub Enterprise, GitLab and Gitea, each at its usual path.
type Forge struct {
	Limited atomic.Bool // answer that the rate limit is reached

	isOnBranch func(commit string) bool

	mu       sync.Mutex
	requests []MergeRequest
	statuses map[string]string
	comments []comment
}

type comment struct {
	ID   int    `json:"id"`
	Body string `json:"body,omitempty"`
	Note string `json:"note,omitempty"`
	on   string
}

// fields are those of all requests.
type fields struct {
	State, Context, Description, Ref, Body, Note string

	Pipeline string `json:"pipeline_id"`
}

// SetRequests replaces the open merge requests.
func (f *Forge) SetRequests(requests ...MergeRequest) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests = requests
}

// Status returns a status of a commit, or of GitLab's pipeline with a number or of a branch, as "state: description".
func (f *Forge) Status(commit, name string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.statuses[commit+name]
}

// Comments returns the comments on a commit, or on the merge request with a number.
func (f *Forge) Comments(on string) (texts []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.commentsOn(on) {
		texts = append(texts, c.Body+c.Note)
	}
	return texts
}

func (f *Forge) commentsOn(on string) []comment {
	return slices.DeleteFunc(slices.Clone(f.comments), func(c comment) bool { return c.on != on })
}

func (f *Forge) register(mux *http.ServeMux) {
	f.statuses = map[string]string{}
	handle := func(method string, handler func(http.ResponseWriter, *http.Request, fields), paths ...string) {
		for _, path := range paths {
			mux.HandleFunc(method+" "+path, func(w http.ResponseWriter, r *http.Request) {
				f.mu.Lock()
				defer f.mu.Unlock()
				var in fields
				switch {
				case r.Header.Get("Authorization") != "Bearer "+Token:
					http.Error(w, "bad credentials "+r.Header.Get("Authorization"), http.StatusUnauthorized)
				case f.Limited.Load():
					w.Header().Set("Retry-After", "1")
					w.WriteHeader(http.StatusTooManyRequests)
				case method != http.MethodGet && json.NewDecoder(r.Body).Decode(&in) != nil,
					utf8.RuneCountInString(in.Body) > 65536:
					w.WriteHeader(http.StatusUnprocessableEntity)
				default:
					handler(w, r, in)
				}
			})
		}
	}
	comments := []string{
		gitHub + "/issues/{on}/comments", gitea + "/issues/{on}/comments", gitLab + "/merge_requests/{on}/notes",
		gitHub + "/commits/{on}/comments", gitLab + "/repository/commits/{on}/comments",
	}
	handle(http.MethodGet, f.listRequests, gitHub+"/pulls", gitea+"/pulls", gitLab+"/merge_requests")
	handle(http.MethodGet, f.showRequest, gitLab+"/merge_requests/{on}")
	handle(http.MethodGet, f.compare, gitHub+"/compare/{on}")
	handle(http.MethodPost, f.setStatus, gitHub+"/statuses/{on}", gitea+"/statuses/{on}", gitLab+"/statuses/{on}")
	handle(http.MethodGet, f.listComments, comments...)
	handle(http.MethodPost, f.addComment, comments...)
	handle(http.MethodPatch, f.editComment, gitHub+"/issues/comments/{id}", gitea+"/issues/comments/{id}")
	handle(http.MethodPut, f.editComment, gitLab+"/merge_requests/{on}/notes/{id}")
}

func isGitLab(r *http.Request) bool { return strings.HasPrefix(r.URL.EscapedPath(), gitLab) }

func writePage[T any](w http.ResponseWriter, r *http.Request, all []T) {
	page, _ := strconv.Atoi(r.FormValue("page"))
	rest := all[min(max(page-1, 0)*pageSize, len(all)):]
	if len(rest) > pageSize {
		w.Header().Set("Link", fmt.Sprintf(`<https://%s%s?page=%d>; rel="next"`, r.Host, r.URL.EscapedPath(), page+1))
		rest = rest[:pageSize]
	}
	_ = json.NewEncoder(w).Encode(append([]T{}, rest...)) // the client reports it
}

func (f *Forge) listRequests(w http.ResponseWriter, r *http.Request, _ fields) {
	var all []json.RawMessage
	for _, m := range f.requests {
		project := 7
		if m.Fork {
			project = 8
		}
		format, target := `{"number":%d,"head":{"ref":"topic","sha":%q,"repo":{"id":%d}},"base":{"ref":%q,"repo":{"id":7}}}`,
			r.FormValue("base")
		if isGitLab(r) {
			format, target = `{"id":900,"source_branch":"topic","iid":%d,"sha":%q,"source_project_id":%d,`+
				`"target_branch":%q,"target_project_id":7}`, r.FormValue("target_branch")
		}
		if strings.HasPrefix(r.URL.Path, gitea) {
			format = `{"merge_base":"` + m.Base + `",` + format[1:]
		}
		if cmp.Or(target, m.Target) == m.Target || strings.HasPrefix(r.URL.Path, gitea) { // Gitea has no parameter base
			all = append(all, fmt.Appendf(nil, format, m.Number, m.Head, project, m.Target))
		}
	}
	writePage(w, r, all)
}

// compare answers as docs.github.com/rest/commits/commits#compare-two-commits says.
func (f *Forge) compare(w http.ResponseWriter, r *http.Request, _ fields) {
	for _, m := range f.requests {
		if m.Base != "" && strings.HasSuffix(r.PathValue("on"), "..."+m.Head) {
			fmt.Fprintf(w, `{"merge_base_commit":{"sha":%q},"commits":[]}`, m.Base)
			return
		}
	}
	http.Error(w, `{"message":"No common ancestor"}`, http.StatusNotFound)
}

func (f *Forge) showRequest(w http.ResponseWriter, r *http.Request, _ fields) {
	pipeline := "null"
	for _, m := range f.requests {
		if strconv.Itoa(m.Number) == r.PathValue("on") && m.Pipeline != 0 {
			pipeline = fmt.Sprintf(`{"id":%d,"sha":%q,"ref":"refs/merge-requests/%d/head"}`, m.Pipeline, m.Head, m.Number)
		}
	}
	fmt.Fprintf(w, `{"head_pipeline":%s}`, pipeline)
}

func (f *Forge) setStatus(w http.ResponseWriter, r *http.Request, in fields) {
	key, states := r.PathValue("on")+in.Context, []string{"pending", "success", "failure", "error"}
	if isGitLab(r) {
		states = []string{"pending", "running", "success", "failed", "canceled"}
	}
	switch {
	case !slices.Contains(states, in.State), utf8.RuneCountInString(in.Description) > 140:
		w.WriteHeader(http.StatusUnprocessableEntity)
	case isGitLab(r) && in.Ref == "" && !f.isOnBranch(r.PathValue("on")):
		http.Error(w, `{"message":"404 References for commit Not Found"}`, http.StatusNotFound)
	case in.State == "running" && strings.HasPrefix(f.statuses[key], "running"):
		http.Error(w, `{"message":"Cannot transition status via :run from :running"}`, http.StatusBadRequest)
	default:
		f.statuses[key] = in.State + ": " + in.Description
		f.statuses[cmp.Or(in.Pipeline, in.Ref)+in.Context] = f.statuses[key]
		w.WriteHeader(http.StatusCreated)
	}
}

func (f *Forge) listComments(w http.ResponseWriter, r *http.Request, _ fields) {
	writePage(w, r, f.commentsOn(r.PathValue("on")))
}

func (f *Forge) addComment(w http.ResponseWriter, r *http.Request, in fields) {
	if strings.Contains(r.URL.Path, "/repository/") != (in.Note != "") {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	f.comments = append(f.comments, comment{len(f.comments) + 1, in.Body, in.Note, r.PathValue("on")})
	w.WriteHeader(http.StatusCreated)
}

func (f *Forge) editComment(w http.ResponseWriter, r *http.Request, in fields) {
	if id, _ := strconv.Atoi(r.PathValue("id")); id >= 1 && id <= len(f.comments) {
		f.comments[id-1].Body = in.Body
	} else {
		http.NotFound(w, r)
	}
}
