/** Four Skein servers for the object storage benchmark. */
import { join } from 'node:path'
import { Skein } from '../../src/index.ts'
import { cpuMs, startSkein } from '../cluster.ts'
import { fillNames } from './bulk-metadata.ts'
import { BUCKET } from './s3.ts'
import { SERVERS, type Side } from './side.ts'

/** `flags` are extra server flags. */
export async function startSkeinSide(flags: readonly string[]): Promise<Side> {
  const cluster = await startSkein(SERVERS, undefined, flags)
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
  const signer = await client.accessKeys.create().finally(() => client.close())
  return {
    name: 'Skein',
    endpoints: cluster.endpoints,
    signer,
    cpuMs: () => cpuMs(cluster),
    contentOf: cluster.endpoints.map((_, i) => join(cluster.directory, `S${i + 1}`, 'files')),
    fill: async (names, nameOf) => fillNames(cluster, BUCKET, names, nameOf),
    lose: async () => cluster.kill(SERVERS - 1),
    stop: async () => cluster.stop(),
  }
}
