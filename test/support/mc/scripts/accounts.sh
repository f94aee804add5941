#!/bin/sh
# Creates service accounts in both syntaxes.
until mc admin info it; do sleep 1; done
mc admin user svcacct add --access-key first --secret-key secret-of-first it "$KEY" >&3
mc admin accesskey create it/ --access-key second --secret-key secret-of-second --name ci | grep Key: >&3
export MC_HOST_first="http://first:secret-of-first@${URL#*//}" MC_HOST_second="http://second:secret-of-second@${URL#*//}"
mc mb first/accounts second/accounts-too
