# The manual's site; build it with scripts/manual. The hooks take the pages and their order from docs/README.md.
site_name: Jetway
strict: true
use_directory_urls: false
hooks: [scripts/manual_site.py]
extra_css: [assets/manual.css]
theme:
  name: material
  font: false  # the theme would load its fonts from another host
  features: [navigation.sections, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/weather-night, name: Use dark colours}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/weather-sunny, name: Use light colours}
plugins:
  - search:
      separator: '[^\w-]+'  # not the hyphen, so that `no-route` stays one word
