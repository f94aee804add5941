#!/bin/sh
# Creates only what is missing.
mc ready it
mc ls it | grep ' guarded/$' >/dev/null || mc mb it/guarded
mc stat it/guarded/home.html || mc cp seed/index.html it/guarded/home.html
mc ls it/absent
