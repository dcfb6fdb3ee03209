package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

// idle has the sessions that no request uses. A new one costs PostgreSQL a process, which is slow on these hosts.
var idle sync.Pool

// withSession gives a handler a session of the database.
func withSession(handle func(*session, http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		s, err := takeSession()
		if err == nil {
			err = handle(s, w, r)
			if err == nil {
				idle.Put(s)
				return
			}
			_ = s.Close() // it is broken
		}
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// takeSession connects again if the database has ended the idle sessions, as every client of a database must.
func takeSession() (*session, error) {
	for {
		s, ok := idle.Get().(*session)
		if !ok {
			return connect(*database)
		}
		if _, err := s.query("select"); err == nil {
			return s, nil
		}
		_ = s.Close() // it is broken
	}
}

func insert(s *session, _ http.ResponseWriter, r *http.Request) error {
	text, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	_, err = s.query("insert into rows (text) values ('" + strings.ReplaceAll(string(text), "'", "''") + "')")
	return err
}

func list(s *session, w http.ResponseWriter, _ *http.Request) error {
	rows, err := s.query("select text from rows order by id")
	if err != nil {
		return err
	}
	_, err = io.WriteString(w, strings.Join(rows, "\n"))
	return err
}

func tick(s *session, w http.ResponseWriter, _ *http.Request) error {
	for {
		rows, err := s.query("select 'tick'")
		if err != nil {
			return err
		}
		fmt.Fprintln(w, strings.Join(rows, ""))
		if err := http.NewResponseController(w).Flush(); err != nil {
			return err
		}
		<-time.After(200 * time.Millisecond)
	}
}
