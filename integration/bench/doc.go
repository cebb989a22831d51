// Package bench contains benchmarks of a picket cluster in network namespaces. They measure the outage that
// clients see during a failover, the duration of its phases, and the resource usage of idle daemons. For
// comparison, they measure keepalived, Pacemaker and lower bounds. All code is in the test files, and README.md
// defines each measurement.
package bench
