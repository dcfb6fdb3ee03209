package analysis

import (
	"math"
	"slices"
)

// fisher returns the probability that the new revision has at least as many marked requests as it has, if a request is
// as likely to be marked in both: Fisher's exact test, one-sided.
func fisher(newMarked, newTotal, oldMarked, oldTotal float64) float64 {
	a, n := math.Round(newMarked), math.Round(newTotal)
	marked, total := a+math.Round(oldMarked), n+math.Round(oldTotal)
	if n == 0 || total == n || a*total <= marked*n {
		return 1 // no more than expected
	}
	// The hypergeometric distribution, from a up. Beyond the mean each term is smaller than the one before.
	term := math.Exp(logChoose(marked, a) + logChoose(total-marked, n-a) - logChoose(total, n))
	sum := 0.0
	for k := a; k <= min(marked, n) && term > sum*1e-12; k++ {
		sum += term
		term *= (marked - k) * (n - k) / ((k + 1) * (total - marked - n + k + 1))
	}
	return min(sum, 1)
}

// logChoose returns the logarithm of a binomial coefficient.
func logChoose(n, k float64) float64 {
	if k < 0 || k > n {
		return math.Inf(-1)
	}
	a, _ := math.Lgamma(n + 1)
	b, _ := math.Lgamma(k + 1)
	c, _ := math.Lgamma(n - k + 1)
	return a - b - c
}

// exactRanks is up to how many values of both samples together the distribution of ranks is computed exactly.
const exactRanks = 40

// mannWhitney returns the probability that the values of the new revision rank as high as they do among all, if both
// have the same distribution: the Mann–Whitney U test, one-sided.
func mannWhitney(newValues, oldValues []float64) float64 {
	n, m := len(newValues), len(oldValues)
	if n == 0 || m == 0 {
		return 1
	}
	u := 0.0 // pairs in which the new value is the greater one
	for _, a := range newValues {
		for _, b := range oldValues {
			if a > b {
				u++
			} else if a == b {
				u += 0.5
			}
		}
	}
	if n+m <= exactRanks {
		return rankTail(n, m, int(math.Floor(u)))
	}
	mean, deviation := float64(n*m)/2, math.Sqrt(float64(n*m*(n+m+1))/12)
	return math.Erfc((u-0.5-mean)/deviation/math.Sqrt2) / 2
}

// rankTail returns the probability that U is at least u, for samples without ties.
func rankTail(n, m, u int) float64 {
	// ways[j][k] is in how many orders of i new and j old values the new value is the greater one in k pairs.
	ways := make([][]float64, m+1)
	for j := range ways {
		ways[j] = make([]float64, n*m+1)
		ways[j][0] = 1
	}
	for i := 1; i <= n; i++ {
		next := make([][]float64, m+1)
		for j := range next {
			next[j] = make([]float64, n*m+1)
			for k := range next[j] {
				if k >= j { // the greatest value is a new one, and greater than all j old ones
					next[j][k] = ways[j][k-j]
				}
				if j > 0 { // it is an old one
					next[j][k] += next[j-1][k]
				}
			}
		}
		ways = next
	}
	tail, all := 0.0, 0.0
	for k, w := range ways[m] {
		all += w
		if k >= u {
			tail += w
		}
	}
	return tail / all
}

// median returns the middle value; 0 if there is none.
func median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}
