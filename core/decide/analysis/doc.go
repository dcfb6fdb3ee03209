// Package analysis compares the measurements of two revisions, and says whether the new one is worse. It is pure.
//
// A measure fails only if both are true: the difference is greater than the declared limit, and it is significant, so
// that it is hardly due to chance.
//
//   - Errors: Fisher's exact test (R. A. Fisher, Statistical Methods for Research Workers, 1934) over failed and other
//     requests. The data plane assigns each request to a revision by chance, so the test holds also if errors come in
//     bursts.
//   - Latency, for half of the requests and for 99 %: the control percentile test (H. C. Mathisen, Annals of
//     Mathematical Statistics 14, 1943). It counts the requests of the new revision that took longer than the old
//     revision's percentile and the limit allow, and compares them with the 50 % or 1 % of the old revision by Fisher's
//     test.
//   - CPU time for each request: the Mann–Whitney U test (Annals of Mathematical Statistics 18, 1947) over the
//     measurements of every five seconds. Those of the old revision are raised by the limit first, and by the factor by
//     which its instances have more requests.
//
// An analysis looks several times at data that grows, and each look could fail by chance. So the looks share the
// probability of a false alarm (K. K. G. Lan and D. L. DeMets, Biometrika 70, 1983): look number k gets 1/(k(k+1)) of
// it. There are looks after 15 and 30 seconds, then one every minute, and one at the end of the step.
//
// TestSimulation states how often good revisions fail and bad ones pass.
package analysis
