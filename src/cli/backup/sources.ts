/** The options with which `skein backup` reads spaces. */
import type { SourceOptions } from '../../ops/backup/index.ts'
import { nodeChecksums } from '../../platform/world/node/index.ts'
import { reachableAddresses } from '../cluster/survey.ts'
import { findEndpoints } from '../endpoints.ts'
import { usage } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'

export function isForEtcd(parsed: Parsed): boolean {
  const format = parsed.text('as')
  if (format !== undefined && format !== 'etcd') usage(`--as must be etcd, not ${JSON.stringify(format)}`)
  return format !== undefined
}

const isOffline = (parsed: Parsed): boolean => parsed.text('from-directory') !== undefined

export const sourceOptions = (parsed: Parsed, output: Output): SourceOptions => ({
  checksums: nodeChecksums,
  serializable: parsed.flag('serializable') || isOffline(parsed),
  format: isForEtcd(parsed) ? 'etcd' : 'skein',
  servers: async (client) =>
    isOffline(parsed) ? [] : reachableAddresses(client, (await findEndpoints(parsed)).addresses),
  warn: (message) => output.progress(`warning: ${message}`),
})
