/** The servers that a rescue backup reads, one at a time and without a quorum. */
import { connectClient, connectObjectBackup } from '../../client/index.ts'
import type { Client, ClientOptions, ObjectBackupCalls } from '../../client/index.ts'
import { refuse, SkeinError } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { SERIALIZABLE_METADATA } from '../../protocol/wire/index.ts'
import { awaitRecovery } from './unapplied.ts'

export type Survivor = {
  readonly address: string
  readonly memberId: bigint | undefined
  readonly client: Client
  readonly objects: ObjectBackupCalls
}
/** The first has the newest state of `default`. */
export type Survivors = readonly [Survivor, ...Survivor[]]

/** Only the given endpoints count: another member may have restarted on an empty disk, and serve another store. */
export async function withSurvivors<T>(
  world: World,
  options: ClientOptions,
  use: (survivors: Survivors) => Promise<T>,
): Promise<T> {
  const metadata = { ...options.metadata, [SERIALIZABLE_METADATA]: 'true' }
  const servers = options.endpoints.map((address) => {
    const own = { ...options, metadata, endpoints: [address] }
    return { address, client: connectClient(world, own), objects: connectObjectBackup(world, own) }
  })
  try {
    const survivors = await newestFirst(servers, async (server) => {
      await awaitRecovery(world, server)
      const { raftAppliedIndex, header } = await server.client.status(server.address)
      return { ...server, position: raftAppliedIndex, clusterId: header?.clusterId, memberId: header?.memberId }
    })
    if (survivors.some(({ clusterId }) => clusterId !== survivors[0].clusterId))
      refuse('wrong-cluster', 'cannot back up: the endpoints belong to different clusters', 'Name only the survivors.')
    return await use(survivors)
  } finally {
    for (const { client, objects } of servers) {
      client.close()
      objects.close()
    }
  }
}

/** Probes all candidates, and sorts the responses by descending position. Rejects if there is none. */
export async function newestFirst<Candidate, Found extends { readonly position: number }>(
  candidates: readonly Candidate[],
  probe: (candidate: Candidate) => Promise<Found>,
): Promise<readonly [Found, ...Found[]]> {
  const found: Found[] = []
  const errors: SkeinError[] = []
  for (const result of await Promise.allSettled(candidates.map(probe))) {
    if (result.status === 'fulfilled') found.push(result.value)
    else if (result.reason instanceof SkeinError) errors.push(result.reason)
    else throw result.reason
  }
  const [newest, ...others] = found.toSorted((a, b) => b.position - a.position)
  if (newest === undefined) throw errors.find(({ code }) => code !== 'unreachable') ?? errors[0]
  return [newest, ...others]
}

/** For `catch`, where an error of the cluster is an answer. */
export function ignoreRejection(error: unknown): undefined {
  if (!(error instanceof SkeinError)) throw error
  return undefined
}
