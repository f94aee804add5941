#!/bin/sh
# Copies with attributes, between prefixes, and removes a prefix.
mc mb -p it/fixtures
mc cp --recursive --attr 'Cache-Control=max-age=60;owner=me' seed it/fixtures/a
mc cp -r it/fixtures/a/seed/ it/fixtures/b
mc rm --recursive --force it/fixtures/a/seed/in
mc cat it/fixtures/b/index.html >&3
