#!/bin/sh
# Gives an application its own user and policy.
echo '{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": ["s3:*"],
  "Resource": ["arn:aws:s3:::user", "arn:aws:s3:::user/*"]}]}' | mc admin policy create it own /dev/stdin
mc admin user info it app >&3 || mc admin user add it app secret-of-app
mc admin policy attach it own --user=app >&3
export MC_HOST_app="http://app:secret-of-app@${URL#*//}"
mc mb -p app/user app/user-denied
