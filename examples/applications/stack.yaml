# Two applications that share the cluster in ../endpoint.yaml. Each reads its URI from a Docker
# secret created by `pgswarm connect --secret`. As a stand-in for a real application, psql inserts
# a row every 10 seconds.
x-application: &application
  image: ${IMAGE:-postgres:17}
  networks: [shop]
  entrypoint: [sh, -c]
  command:
    - |
      export DATABASE_URL="$$(cat /run/secrets/database-url)"
      psql "$$DATABASE_URL" -c 'create table if not exists visit (at timestamptz default now())'
      while sleep 10; do psql "$$DATABASE_URL" -c 'insert into visit default values'; done

services:
  web:
    <<: *application
    secrets: [{ source: shop-web, target: database-url }]
  billing:
    <<: *application
    secrets: [{ source: shop-billing, target: database-url }]

networks:
  shop: { external: true, name: pgswarm-shop_apps }

secrets:
  shop-web: { external: true }
  shop-billing: { external: true }
