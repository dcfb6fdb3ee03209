#!/bin/sh -e
# Creates the role app and its database, and sets the password. psql quotes it, and no log gets it.
until psql -c ''; do sleep 1; done
PGOPTIONS='-c log_statement=none -c log_min_error_statement=panic' psql -v ON_ERROR_STOP=1 <<'SQL'
\getenv password APP_PASSWORD
select 'create role app login' where to_regrole('app') is null \gexec
select 'create database app owner app' where 'app' not in (select datname from pg_database) \gexec
alter role app password :'password';
SQL
