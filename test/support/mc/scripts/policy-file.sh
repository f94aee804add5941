#!/bin/sh
# Sets a bucket policy from a file.
mc mb --ignore-existing it/policy-file
cat >public.json <<END
{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"AWS": ["*"]},
  "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::policy-file/*"]}]}
END
mc anonymous set-json public.json it/policy-file
mc anonymous get it/policy-file >&3
