# `make docs` builds the site. Its menu is the index in docs/README.md.
site_name: rota
site_description: DNS failover and load balancing
docs_dir: !ENV ROTA_DOCUMENTS
strict: true
use_directory_urls: false # so links to other files are the same as in the repository
hooks: [scripts/site_hooks.py]
extra_css: [docs/site.css]
theme:
  name: material
  font: false # no request to another host
  icon: {logo: material/dns}
  features: [navigation.top, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, toggle: {icon: material/weather-night, name: Dark}}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, toggle: {icon: material/weather-sunny, name: Light}}
markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # the anchors of GitHub
