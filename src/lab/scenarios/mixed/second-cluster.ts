/** A cluster of an operator's own beside that of the workloads, which the run's faults do not reach. */
import { type Client, connectClient } from '../../../client/index.ts'
import { MAX_SUPPORTED_LEVEL } from '../../../platform/base/index.ts'
import { createSimCluster, type SimCluster } from '../../cluster.ts'
import type { SimClusterOptions } from '../../sim-server.ts'
import { NEW_KEY, ROTATE_KEY } from './operator-rotate-key.ts'
import type { OperatorStage } from './operator.ts'
import { ROOT } from './users.ts'

const SERVERS = 3
const POLL_MS = 50

/** `first` is the number in the name of its first server. The servers stop once `use` has settled. */
export async function withSecondCluster(
  { stage: { simulation }, mix }: OperatorStage,
  { first, server }: { readonly first: number; readonly server?: SimClusterOptions },
  use: (cluster: SimCluster, client: Client) => Promise<void>,
): Promise<void> {
  // A restore needs the cluster key from which the access keys derive, which during a rotation may be either.
  const keys = mix.operators.includes(ROTATE_KEY.name) && { acceptClusterKey: NEW_KEY }
  const cluster = createSimCluster(simulation, SERVERS, { ...server, ...keys }, [], first)
  const isReady = (): boolean => cluster.servers.every(({ running }) => running?.status().level === MAX_SUPPORTED_LEVEL)
  while (!isReady()) await simulation.sleep(POLL_MS)
  const client = connectClient(simulation.process('model').world, { endpoints: cluster.endpoints, auth: ROOT })
  try {
    await use(cluster, client)
  } finally {
    client.close()
    for (const one of cluster.servers) one.crash()
  }
}
