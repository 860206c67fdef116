# The configuration of the documentation site, which deploy/build-docs builds.
# It has no list of pages, because hooks.py derives the navigation from the lists in docs/README.md.
site_name: Holdfast
# if unpublished: addresses
# end
edit_uri: ""
docs_dir: ../../docs
site_dir: ../../build/site
use_directory_urls: false
hooks: [hooks.py]

validation:
  links:
    not_found: warn
    anchors: warn
    absolute_links: warn
    unrecognized_links: warn

theme:
  name: material
  custom_dir: theme
  font: false # Web fonts would come from another host.
  logo: icon.svg
  favicon: icon.svg
  features: [content.code.copy, content.tabs.link, navigation.footer, navigation.prune, navigation.tabs, toc.follow]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: custom
      accent: custom
      toggle: { icon: material/weather-night, name: Switch to dark mode }
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: custom
      accent: custom
      toggle: { icon: material/weather-sunny, name: Switch to light mode }
extra_css: [site.css]

markdown_extensions:
  - sane_lists
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.tabbed: { alternate_style: true }
  - toc: { permalink: true }

plugins:
  - search:
      separator: '[\s\-,:;!?=\[\]()"`/|*+]+|\.(?!\d)|&[lg]t;'
      pipeline: [stopWordFilter, stemmer]
