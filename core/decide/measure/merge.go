package measure

import (
	"maps"
	"math"
	"slices"
	"strings"
)

func compare(a, b string) int { return strings.Compare(a, b) }

// Merge combines the answers of nodes, by their names, to a query. Instances are sorted by id.
func Merge(q Query, answers map[string][]Part) []Instance {
	byID := map[string][]Part{}
	for _, node := range slices.Sorted(maps.Keys(answers)) {
		// in a fixed order, so that floating-point sums are always the same
		for _, part := range answers[node] {
			if part.ID == "" {
				continue // see MergeLatencies and MergeUnserved
			}
			byID[part.ID] = append(byID[part.ID], part)
		}
	}
	var out []Instance
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		parts := byID[id]
		if points := merged(&q, parts); len(points) > 0 {
			out = append(out, Instance{
				ID: id, Service: parts[0].Service, Revision: parts[0].Revision, Node: parts[0].Node, Points: points,
			})
		}
	}
	return out
}

// merged returns the points from the first to the last one with a value.
func merged(q *Query, parts []Part) []Point {
	points := make([]Point, 0, q.size())
	end := 0
	for position := range q.size() {
		p := Point{At: timeOf(q.index(position))}
		p.CPU, p.Memory = used(position, parts)
		p.addTraffic(position, parts)
		if !p.known() {
			if len(points) > 0 {
				points = append(points, p)
			}
			continue
		}
		points = append(points, p)
		end = len(points)
	}
	return points[:end]
}

func (p *Point) known() bool {
	for _, v := range []float64{p.CPU, p.Memory, p.Requests, p.Errors, p.InFlight, p.Latency} {
		if !math.IsNaN(v) {
			return true
		}
	}
	return false
}

// row returns the span's row at a position. If there is none, unsure reports that the values are unknown, and not 0.
func (s *Span) row(position, columns int) (row []float32, unsure bool) {
	rows := len(s.Values) / columns
	switch {
	case position < s.Start:
		return nil, s.Before
	case position >= s.Start+rows:
		return nil, s.After
	}
	return s.Values[(position-s.Start)*columns:][:columns], false
}

// used is from the node where the instance runs. An instance that has moved with its target was on one node at a time.
func used(position int, parts []Part) (cpu, memory float64) {
	cpu, memory = math.NaN(), math.NaN()
	for i := range parts {
		if parts[i].Usage == nil {
			continue
		}
		row, _ := parts[i].Usage.row(position, 2)
		if row == nil {
			continue
		}
		if math.IsNaN(cpu) {
			cpu = float64(row[0])
		}
		if math.IsNaN(memory) {
			memory = float64(row[1])
		}
	}
	return cpu, memory
}

// addTraffic adds the traffic of all nodes to the instance. The sum is unknown if a part is unknown.
func (p *Point) addTraffic(position int, parts []Part) {
	p.Requests, p.Errors, p.InFlight, p.Latency = math.NaN(), math.NaN(), math.NaN(), math.NaN()
	var sum Point
	var slow, weights, slowest float64
	senders, unsure := 0, false
	for i := range parts {
		if parts[i].Traffic == nil {
			continue
		}
		row, maybe := parts[i].Traffic.row(position, 4)
		unsure = unsure || maybe
		if row == nil {
			continue
		}
		senders++
		sum.Requests += float64(row[0])
		sum.Errors += float64(row[1])
		sum.InFlight += float64(row[2])
		if latency := float64(row[3]); !math.IsNaN(latency) {
			slowest = max(slowest, latency)
			if requests := float64(row[0]); requests > 0 {
				slow, weights = slow+latency*requests, weights+requests
			}
			p.Latency = slowest
		}
	}
	if weights > 0 { // weighted by requests
		p.Latency = slow / weights
	}
	if senders > 0 && !unsure {
		p.Requests, p.Errors, p.InFlight = sum.Requests, sum.Errors, sum.InFlight
	}
}
