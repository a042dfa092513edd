/**
 * Keeps commands from reaching the wrong cluster: while a directory's cluster is stopped, another may use its ports.
 */
import type { Client } from '../../client/index.ts'
import type { Endpoints } from '../endpoints.ts'
import {
  addressesOf,
  otherPort,
  readClusterFile,
  sendControlRequest,
  serverName,
} from '../../ops/node/supervisor/index.ts'
import { refuse } from '../exit.ts'
import { commandLine } from '../command-name.ts'

const STATUS_TIMEOUT_MS = 1_000

/**
 * Throws `wrong-cluster` if another cluster answers at a local cluster's ports. Skipped while its `skein up` is
 * running.
 */
export async function rejectOtherCluster({ directory, addresses }: Endpoints, connect: () => Client): Promise<void> {
  const cluster = directory === undefined ? undefined : readClusterFile(directory)
  if (directory === undefined || cluster === undefined || (await isSupervised(directory))) return
  const client = connect()
  const response = await Promise.any(
    addresses.map(async (address) => {
      const { header } = await client.status(address, { timeoutMs: STATUS_TIMEOUT_MS })
      return { address, id: header?.clusterId }
    }),
  ).catch(() => undefined)
  client.close()
  if (response === undefined) return
  const { clusterIdOf } = await import('../../cluster/member/index.ts')
  const members = addressesOf(cluster)
    .slice(0, cluster.founders)
    .map((address, i) => ({ name: serverName(i), address }))
  if (response.id === clusterIdOf(cluster.token, members)) return
  refuse(
    'wrong-cluster',
    `the cluster of ${directory} is not running, but another one answers at ${response.address}`,
    `Start it on other ports: ${commandLine(`up --port ${otherPort(cluster.port)}`, directory)} ; or use the other one: --endpoints ${response.address}`,
  )
}

async function isSupervised(directory: string): Promise<boolean> {
  return sendControlRequest(directory, { command: 'list' }).then(
    () => true,
    () => false,
  )
}
