// The load for sdk.ts. It takes a Job as JSON, prints the latencies in microseconds, and exits at the first failed request.
package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"log"
	random "math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

const bucket = "bench"

type Job struct {
	Addresses []string
	// With TLS, SSL_CERT_FILE must name the certificate.
	Secure bool
	// Each client repeats these in order. "fill" stores the objects that the others read.
	Steps                     []string
	Clients, Count, SizeBytes int
	Seconds                   float64
	// If this is set, requests begin at random times with this mean rate, however long the earlier ones take.
	PerSecond float64
	// The stored objects have this prefix. Reads begin at the object with the number First.
	Prefix string
	First  int
}

type client struct {
	minio.Core
	body, buffer []byte
	uploaded     string
}

func (c *client) do(step, stored string) (err error) {
	ctx := context.Background()
	switch step {
	case "fill", "put":
		if c.uploaded = stored; step == "put" {
			c.uploaded = "new/" + rand.Text()
		}
		_, err = c.Client.PutObject(ctx, bucket, c.uploaded, bytes.NewReader(c.body), int64(len(c.body)), minio.PutObjectOptions{})
	case "get":
		var content io.ReadCloser
		if content, _, _, err = c.GetObject(ctx, bucket, stored, minio.GetObjectOptions{}); err == nil {
			defer content.Close()
		}
		for rest := len(c.body); rest > 0 && err == nil; rest -= len(c.buffer) {
			_, err = io.ReadFull(content, c.buffer[:min(rest, len(c.buffer))])
		}
	case "head":
		_, err = c.StatObject(ctx, bucket, stored, minio.StatObjectOptions{})
	case "copy":
		target := minio.CopyDestOptions{Bucket: bucket, Object: "new/" + rand.Text()}
		_, err = c.Client.CopyObject(ctx, target, minio.CopySrcOptions{Bucket: bucket, Object: stored})
	case "delete":
		err = c.RemoveObject(ctx, bucket, c.uploaded, minio.RemoveObjectOptions{})
	}
	return err
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// arrive sends the times of a Poisson process, which are the same for each server.
func arrive(job Job, begin time.Time, arrivals chan<- time.Time) {
	gaps := random.New(random.NewPCG(1, 1))
	for seconds := 0.0; seconds < job.Seconds; seconds += gaps.ExpFloat64() / job.PerSecond {
		time.Sleep(time.Until(begin.Add(time.Duration(seconds * float64(time.Second)))))
		arrivals <- time.Now()
	}
	close(arrivals)
}

func main() {
	var job Job
	check(json.Unmarshal([]byte(os.Args[1]), &job))
	body := make([]byte, job.SizeBytes)
	rand.Read(body)
	latencies, begin := make([][]int64, job.Clients), time.Now()
	var running sync.WaitGroup
	arrivals := make(chan time.Time, 1<<16)
	if job.PerSecond > 0 {
		go arrive(job, begin, arrivals)
	}
	for id := range job.Clients {
		options := minio.Options{Creds: credentials.NewEnvMinio(), Region: "us-east-1", MaxRetries: 1, Secure: job.Secure}
		core, err := minio.NewCore(job.Addresses[id%len(job.Addresses)], &options)
		check(err)
		if id == 0 && job.Steps[0] == "fill" {
			_ = core.MakeBucket(context.Background(), bucket, minio.MakeBucketOptions{}) // it may exist
		}
		c := client{*core, body, make([]byte, 1<<18), "absent"}
		running.Go(func() {
			for turn := 0; ; turn++ {
				step, number, before := job.Steps[(id+turn)%len(job.Steps)], id+turn*job.Clients, time.Now()
				if job.PerSecond > 0 {
					arrived, isOpen := <-arrivals
					if !isOpen {
						return
					}
					before = arrived
				} else if before.Sub(begin).Seconds() >= job.Seconds && (step != "fill" || number >= job.Count) {
					return
				}
				check(c.do(step, job.Prefix+strconv.Itoa((job.First+number)%job.Count)))
				latencies[id] = append(latencies[id], time.Since(before).Microseconds())
			}
		})
	}
	running.Wait()
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{"seconds": time.Since(begin).Seconds(), "us": slices.Concat(latencies...)}))
}
