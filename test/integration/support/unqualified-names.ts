/** A schema that pg_restore cannot load, because its functions depend on the search path. */

export const UNQUALIFIED_SCHEMA = `
create schema extensions;
grant usage on schema extensions to public;
create extension unaccent schema extensions;
set search_path = public, extensions;
create function plain(text) returns text immutable language sql as 'select lower($1)';
create function nested(text) returns text immutable language plpgsql as 'begin return public.plain($1); end';
create function unused(text) returns text immutable language sql as 'select unaccent($1)';
create function total() returns bigint language sql as 'select 0::bigint';
create function is_valid(text) returns bool language plpgsql as 'begin return nested($1) is not null; end';
create table people (name text check (is_valid(name)), key text generated always as (plain(name)) stored);
insert into people values ('José');
create index on people (plain(name));
create index on people (nested(name));
create view counting as select total();
create materialized view counted as table counting;
create or replace function plain(text) returns text immutable language sql as 'select lower(unaccent($1))';
create or replace function total() returns bigint language sql as 'select count(*) from people'`;

export const UNQUALIFIED_QUERY = `
select (select key from public.people), (select total from public.counted),
       (select count(*) from pg_namespace where nspname ~ '^pgswarm_restore'),
       (select string_agg(proname || ' ' || proconfig[1], '; ' order by proname) from pg_proc
         where pronamespace = 'public'::regnamespace)`;

export const UNQUALIFIED_RESULT =
  'jose|1|0|is_valid search_path=public; plain search_path=extensions, public; total search_path=public';
