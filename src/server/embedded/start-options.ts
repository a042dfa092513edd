/**
 * Warns about unknown options of `Skein.start`: a misspelt `quotaBytes` would silently have no effect. It is only a
 * warning, because existing programs may pass them.
 */
import { unknownOption, type OptionNames, type Warn } from '../../platform/base/index.ts'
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

export function checkStartOptions(options: Partial<StartOptions>, warn: Warn): void {
  const why = unknownOption('Skein.start', options, Object.keys(START_OPTION_NAMES))
  if (why !== undefined) warn('unknown-option', why)
  for (const tls of [options.tls, options.peerTls]) checkTlsOptions(tls, warn)
}
