/** The final check of the key-value scenario: all replicas have the same keys and history, and none has an alarm. */
import { type Client, connectClient } from '../../client/index.ts'
import { text, utf8 } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { checkConvergence, problemsOf, type Replica } from '../checkers/index.ts'
import type { SimServer } from '../cluster.ts'

/** Returns the problems. `keysOf` scopes a client to the space under test, which must receive no more writes. */
export async function compareReplicas(
  world: World,
  servers: readonly SimServer[],
  keysOf: (client: Client) => Client,
  timeoutMs: number,
): Promise<readonly string[]> {
  const problems: string[] = []
  const replicas: Replica[] = []
  for (const server of servers) {
    const client = connectClient(world, { endpoints: [server.address], timeoutMs })
    try {
      replicas.push(await readReplica(keysOf(client), server))
      for (const { memberId, alarm } of await client.maintenance.alarms())
        problems.push(`alarms: ${server.name} has alarm ${alarm} of member ${memberId.toString(16)}`)
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error)
      problems.push(`alive: ${server.name} does not answer at the end: ${reason}`)
    }
    client.close()
  }
  return [...problems, ...problemsOf(checkConvergence(replicas))]
}

async function readReplica(keys: Client, { name, address }: SimServer): Promise<Replica> {
  // A linearizable read first catches the server up with the last write.
  const range = await keys.range({ key: utf8('k'), rangeEnd: utf8('l') })
  const contents = range.kvs
    .map(
      ({ key, value, createRevision, modRevision, version }) =>
        `${text(key)} (created at ${createRevision}, changed at ${modRevision}, version ${version}): ${text(value)}`,
    )
    .join('\n')
  const revision = range.header?.revision ?? 0
  // The key-value hash covers all versions since the last compaction, which may advance between calls, so record the
  // compact revision too.
  const { hash, compactRevision } = await keys.maintenance.hashKv(address, revision)
  return { name, revision, contents, hash, compactRevision }
}
