/** Four Skein servers for the object storage benchmark. */
import { join } from 'node:path'
import { Skein } from '../../src/index.ts'
import { cpuMs, startSkein } from '../processes.ts'
import { fillNames } from './names.ts'
import { BUCKET } from './s3.ts'
import { SERVERS, type Side } from './side.ts'

/** A server that is down this long has its replicas replaced. The default is ten minutes. */
const REPLACE_AFTER = '1s'

export async function startSkeinSide(): Promise<Side> {
  const cluster = await startSkein(SERVERS, undefined, ['--replace-after', REPLACE_AFTER])
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
  const signer = await client.accessKeys.create().finally(() => client.close())
  return {
    name: 'Skein',
    endpoints: cluster.endpoints,
    signer,
    cpuMs: () => cpuMs(cluster),
    directory: cluster.directory,
    contentOf: cluster.endpoints.map((_, i) => join(cluster.directory, `S${i + 1}`, 'files')),
    fill: async (names, nameOf) => fillNames(cluster, BUCKET, names, nameOf),
    lose: async () => cluster.kill(SERVERS - 1),
    stop: async () => cluster.stop(),
  }
}
