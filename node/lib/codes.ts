// Made from docs/tables.json by `make options`: do not edit.

/** The codes of all errors of the engine. */
export const codes = [
  'DTT_INVALID_ARGUMENT',
  'DTT_TOO_LARGE',
  'DTT_CLOSED',
  'DTT_TIMEOUT',
  'DTT_BIND',
  'DTT_DHT',
  'DTT_GOSSIP',
  'DTT_RECORD',
  'DTT_INTERNAL',
  'DTT_REFUSED',
  'DTT_NOT_A_MEMBER',
  'DTT_UNSUPPORTED',
  'DTT_BUSY',
  'DTT_LOST',
  'DTT_SYSTEM',
] as const;
