package main

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

// servers holds connections to the servers under test, to read their CPU time and to clean up.
type servers struct {
	redis    *redis.Client
	mysql    *sql.DB
	postgres *sql.DB
}

func openServers(ctx context.Context, s workload, layered bool) (v servers, err error) {
	if s.Store == inRedis || layered {
		v.redis = redis.NewClient(&redis.Options{Addr: s.Redis, DB: s.RedisDatabase})
		if err := v.redis.Ping(ctx).Err(); err != nil {
			return v, fmt.Errorf("-redis: %w", err)
		}
	}
	if s.Store == inMySQL {
		if v.mysql, err = openMySQL(context.WithoutCancel(ctx), s, new(roundTrips), 1); err == nil {
			err = v.mysql.PingContext(ctx)
		}
		if err != nil {
			return v, fmt.Errorf("-mysql: %w", err)
		}
	}
	if s.Store == inPostgres {
		if v.postgres, err = openPostgres(context.WithoutCancel(ctx), s, new(roundTrips), 1); err != nil {
			return v, err
		}
		if err := v.postgres.PingContext(ctx); err != nil {
			return v, fmt.Errorf("-postgres: %w", err)
		}
	}
	return v, nil
}

// close ends the connections. Errors are ignored, because the measurement is over.
func (v servers) close() {
	if v.redis != nil {
		_ = v.redis.Close()
	}
	if db := cmp.Or(v.mysql, v.postgres); db != nil {
		_ = db.Close()
	}
}

// cpu is the processor time in seconds that each server has used, 0 if that is unknown.
func (v servers) cpu(ctx context.Context) (redis, database float64) {
	if v.redis != nil {
		info := v.redis.InfoMap(ctx, "cpu")
		redis = number(info.Item("CPU", "used_cpu_user")) + number(info.Item("CPU", "used_cpu_sys"))
	}
	if v.mysql != nil {
		database = v.mysqlCPU(ctx)
	}
	if v.postgres != nil {
		database = v.postgresCPU(ctx)
	}
	return redis, database
}

// mysqlCPU reads the MySQL server's CPU time from /proc, because MySQL does not report it. It returns 0 for a
// server on another machine.
func (v servers) mysqlCPU(ctx context.Context) float64 {
	var host, file string
	err := v.mysql.QueryRowContext(ctx, "SELECT @@hostname, @@pid_file").Scan(&host, &file)
	if own, _ := os.Hostname(); err != nil || host != own {
		return 0
	}
	pid, _ := os.ReadFile(file)
	_, seconds := readProcess(string(bytes.TrimSpace(pid)))
	return seconds
}

// readProcess returns the parent of a process, and its CPU time with that of its ended children. It returns zero
// values for an unknown process.
func readProcess(pid string) (parent string, seconds float64) {
	stat, _ := os.ReadFile("/proc/" + pid + "/stat")
	// The name of the process is in brackets and may have spaces. The parent is the 2nd field behind it. The times
	// are the 12th to 15th, in hundredths of a second.
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if pid == "" || len(fields) < 15 {
		return "", 0
	}
	for _, field := range fields[11:15] {
		seconds += number(field) / 100
	}
	return fields[1], seconds
}

func number(text string) float64 {
	v, _ := strconv.ParseFloat(text, 64) // 0 means that the value is unknown
	return v
}

// removeRecords deletes the Redis keys and the tables of a run. Errors are ignored: leftovers only take up
// space.
func (v servers) removeRecords(s workload) {
	ctx := context.Background()
	if db := cmp.Or(v.mysql, v.postgres); db != nil {
		_, _ = db.ExecContext(ctx, "DROP TABLE IF EXISTS "+s.Table+", "+s.Table+"_metadata, "+s.ordersTable())
	}
	if v.redis == nil {
		return
	}
	pipe := v.redis.Pipeline()
	for name := range v.redis.Scan(ctx, 0, s.Prefix+"*", 1000).Iterator().Vals(ctx) {
		pipe.Unlink(ctx, name)
	}
	_, _ = pipe.Exec(ctx)
}
