Checks:
  - bugprone-*
  - clang-analyzer-*
  - performance-*
  # The C API fixes the parameters of callbacks.
  - -bugprone-easily-swappable-parameters
  # A test or an example may end with an exception.
  - -bugprone-exception-escape
  # It demands the functions of C11's Annex K, which glibc lacks.
  - -clang-analyzer-security.insecureAPI.DeprecatedOrUnsafeBufferHandling
WarningsAsErrors: "*"
# tools/test/lint-new names each new header itself. The older ones are not checked.
HeaderFilterRegex: "^$"
CheckOptions:
  bugprone-reserved-identifier.AllowedIdentifiers: _GNU_SOURCE;_DEFAULT_SOURCE;_POSIX_C_SOURCE
