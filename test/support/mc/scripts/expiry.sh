#!/bin/sh
# Adds lifecycle rules, in the current syntax and an old one.
mc mb -p --with-versioning it/expiry
mc ilm rule ls it/expiry || mc ilm add --expiry-days 3 it/expiry/tmp
mc ilm rule add it/expiry --prefix logs/ --tags 'a=1' --expire-days 30 --noncurrent-expire-days 7
