#!/bin/sh
# Opens some prefixes, and closes one again.
mc mb it/prefixes/css it/prefixes/inbox/
mc anonymous set download it/prefixes/css >&3
mc anonymous set upload it/prefixes/inbox/ >&3
mc anonymous set public it/prefixes/old
mc anonymous set none it/prefixes/old >&3
