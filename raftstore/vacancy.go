package raftstore

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// watchVacancy shortens the time without a leader after the leader's process has ended. Raft checks for silence only
// at random times, up to two timeouts late. That patience suits a leader that is busy, but one whose port refuses
// connections will not continue. Raft still decides: it starts no election before the timeout has passed.
func (s *Store) watchVacancy() {
	for wait := s.config.Heartbeat; s.pause(wait); {
		wait = s.config.Heartbeat - time.Since(s.raft.LastContact())
		if wait > 0 {
			continue
		}
		wait = s.config.Heartbeat
		if s.isLeaderGone() && s.pause(s.turnToStand()) {
			if err := s.checkElectionTimer(); err != nil {
				s.config.Logger.Warn("cannot start an election early", "error", err)
			}
		}
	}
}

// pause reports whether the store still runs after the given time.
func (s *Store) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-s.stopping.Done():
		return false
	}
}

func (s *Store) isLeaderGone() bool {
	leader, ok := s.leaderPeer()
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(s.stopping, s.config.Heartbeat)
	defer cancel()
	_, err := s.config.Forward.Progress(ctx, leader)
	return errors.Is(err, syscall.ECONNREFUSED)
}

// turnToStand returns another delay for each remaining voter, because candidates that start together split the votes.
func (s *Store) turnToStand() time.Duration {
	servers, _ := s.servers() // without them there is no delay
	leader := s.Leader()
	earlier := slices.DeleteFunc(slices.Clone(servers), func(server raft.Server) bool {
		return server.Suffrage != raft.Voter || string(server.ID) == leader || string(server.ID) >= s.config.Node
	})
	return time.Duration(len(earlier)) * s.config.Heartbeat / 20
}

// checkElectionTimer makes a follower check now whether its leader is silent. Raft does that whenever its timeout
// becomes shorter, by however little.
func (s *Store) checkElectionTimer() error {
	sooner := s.raft.ReloadableConfig()
	sooner.HeartbeatTimeout -= time.Nanosecond
	return s.raft.ReloadConfig(sooner)
}
