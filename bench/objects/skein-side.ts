/** Four Skein servers for the object storage benchmark. */
import { Skein } from '../../src/index.ts'
import { cpuMs, startSkein } from '../cluster.ts'
import { SERVERS, type ObjectStore } from './side.ts'

/** The servers run until the benchmark exits. `cli` is the command of another build. */
export async function startSkeinSide(cli?: string): Promise<ObjectStore> {
  const cluster = await startSkein(SERVERS, cli)
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
  const signer = await client.accessKeys.create().finally(() => client.close())
  return { name: 'Skein', endpoints: cluster.endpoints, signer, cpuMs: () => cpuMs(cluster) }
}
