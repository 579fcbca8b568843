# Settings for `make site`. hooks.py takes the navigation from docs/README.md.
site_name: redfleet
site_description: Highly available Redis and Valkey on your own hosts
docs_dir: ../../../docs
site_dir: ../../../dist/site
use_directory_urls: false # keeps the paths in <img> tags valid
exclude_docs: "*.go"
hooks: [hooks.py]
validation:
  omitted_files: warn
  unrecognized_links: warn
  anchors: warn

# The site loads nothing from other hosts, so it has no web fonts, and its own copy of Mermaid.
extra_javascript: [assets/mermaid.tiny.js]
extra_css: [tables.css]
theme:
  name: material
  font: false
  features: [content.code.copy, navigation.footer, search.highlight]
  palette: { primary: red }

markdown_extensions:
  - sane_lists
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify { kwds: { case: lower } } # the same anchors as on GitHub
  - pymdownx.superfences:
      custom_fences:
        - { name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_code_format "" }
