/** Checks and converts the options of `Skein.start`. */
import { asBytes, hexKeyOfFile, unknownOption, utf8, type OptionNames, type Warn } from '../../platform/base/index.ts'
import { checkTlsOptions } from '../../client/index.ts'
import type { StartOptions } from './embedded.ts'

const START_OPTION_NAMES: OptionNames<StartOptions> = {
  name: true,
  dataDirectory: true,
  listen: true,
  listenSpaces: true,
  advertise: true,
  cluster: true,
  join: true,
  clusterKey: true,
  acceptClusterKey: true,
  clusterToken: true,
  engine: true,
  electionTimeoutMs: true,
  heartbeatIntervalMs: true,
  spareCopyDelayMs: true,
  tls: true,
  peerTls: true,
  insecure: true,
  requestTimeoutMs: true,
  quotaBytes: true,
  objectQuotaBytes: true,
  authTokenTtlMs: true,
  jwt: true,
  bcryptCost: true,
  autoCompaction: true,
  corruptCheckMs: true,
  replaceAfterMs: true,
  voterCount: true,
  zone: true,
  machine: true,
  cors: true,
  httpHosts: true,
  access: true,
  console: true,
  expectBackups: true,
  tuning: true,
  dialOverrides: true,
  beginsAsOlder: true,
  witness: true,
  witnessOf: true,
  metadataWitness: true,
  createLinks: true,
  thread: true,
}

/** Warns about unknown options, such as a misspelt `quotaBytes`. Existing programs may pass them, so it is no error. */
export function checkStartOptions(options: Partial<StartOptions>, warn: Warn): void {
  const why = unknownOption('Skein.start', options, Object.keys(START_OPTION_NAMES))
  if (why !== undefined) warn('unknown-option', why)
  for (const tls of [options.tls, options.peerTls]) checkTlsOptions(tls, warn)
}

/** Decodes the content of a key file. Anything else is left to the server's validation. */
export function keyOf(given: Uint8Array | string): Uint8Array {
  const bytes = typeof given === 'string' ? utf8(given) : asBytes(given)
  return (bytes && hexKeyOfFile(bytes)) ?? (given as Uint8Array)
}
