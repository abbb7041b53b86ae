# The manual as a site. tools/manual/build builds it from a copy of the pages.
site_name: dtt
docs_dir: ../../target/manual/source
site_dir: ../../target/manual/site
strict: true
use_directory_urls: false
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
theme:
  name: material
  # Otherwise every page loads fonts from Google.
  font: false
  features: [navigation.sections, content.code.copy, search.highlight]
plugins:
  # Words also end at punctuation, so that "outbox" finds `log.outbox` and `outbox=True`.
  - search: {separator: '[\s\-,:=()/"]+|\.(?!\d)'}
extra_css: [manual.css]
markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc: {permalink: true}
nav:
  - Overview: README.md
  - docs/tutorial.md
  - docs/what-is-safe.md
  - docs/how-it-works.md
  - docs/guides/choosing.md
  - Concepts:
      - docs/concepts/topics.md
      - docs/concepts/discovery.md
      - docs/concepts/delivery.md
      - docs/concepts/confirming.md
      - docs/concepts/events.md
      - docs/concepts/persistence.md
      - docs/concepts/values.md
      - docs/concepts/large-messages.md
      - docs/concepts/presence.md
      - docs/concepts/requests.md
      - docs/concepts/access.md
      - docs/concepts/security.md
  - Languages:
      - docs/languages/rust.md
      - docs/languages/python.md
      - docs/languages/c.md
      - docs/languages/cpp.md
      - docs/languages/go.md
      - docs/languages/node.md
      - docs/languages/browser.md
      - docs/languages/java.md
      - docs/languages/kotlin.md
      - docs/languages/swift.md
      - docs/languages/names.md
      - All names:
          - Python: docs/languages/names/python.md
          - C: docs/languages/names/c.md
          - C++: docs/languages/names/cpp.md
          - Go: docs/languages/names/go.md
          - Node.js: docs/languages/names/node.md
          - Browser: docs/languages/names/browser.md
          - Java: docs/languages/names/java.md
          - Kotlin: docs/languages/names/kotlin.md
          - Swift: docs/languages/names/swift.md
  - Guides:
      - docs/guides/packages.md
      - docs/guides/recipes.md
      - docs/guides/files.md
      - docs/guides/applications.md
      - docs/guides/operating.md
      - docs/guides/fleets.md
      - docs/guides/mqtt.md
      - docs/guides/logs.md
      - docs/guides/secrets.md
      - docs/guides/offline.md
      - docs/guides/relay.md
      - docs/guides/mobile.md
      - docs/guides/windows.md
      - docs/guides/troubleshooting.md
  - Reference:
      - docs/reference/guarantees.md
      - docs/reference/limits.md
      - docs/reference/command.md
      - docs/reference/services.md
      - docs/options.md
      - docs/reference/discovery-options.md
      - docs/reference/statistics.md
      - docs/reference/errors.md
      - docs/reference/platforms.md
      - docs/reference/compatibility.md
      - CHANGELOG.md
  - Specifications:
      - spec/wire-v2.md
      - spec/connectivity.md
      - spec/replication.md
      - spec/values.md
      - spec/access.md
      - spec/files.md
      - spec/file-pieces.md
      - spec/mqtt.md
      - spec/results.md
      - spec/damage.md
      - spec/threats.md
      - spec/commands.md
      - spec/keeper.md
      - spec/option-text.md
      - spec/bindings.md
      - spec/wire-v1.md
      - spec/old-formats.md
      - spec/glossary.md
  - Internals:
      - docs/internals/architecture.md
      - docs/internals/design.md
      - Benchmarks:
          - docs/internals/benchmarks/speed.md
          - docs/internals/benchmarks/network.md
      - CONTRIBUTING.md
