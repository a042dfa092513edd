/** Runs the single server of a restored directory inside this process, which replays its log. No port is opened. */
import {
  connectClient,
  connectObjectBackup,
  type Client,
  type ClientOptions,
  type ObjectBackupCalls,
} from '../../../client/index.ts'
import { rootToken, type RunningServer } from '../../../cluster/member/index.ts'
import { awaitRecovery } from '../../../ops/backup/index.ts'
import { completed } from '../../../ops/node/supervisor/index.ts'
import { createPrivateNetwork, type World } from '../../../platform/world/index.ts'
import { startServer, type StartServerOptions } from '../../../server/index.ts'
import type { Restored } from './download.ts'

const TOKEN_TTL_MS = 7 * 86_400_000
/** A call may wait for the replay of a whole space. */
const TIMEOUT_MS = 600_000
/** The store's own quotas are options of its server, and a lower one would raise an alarm that stays. */
const NO_QUOTA_BYTES = 2 ** 50

export type PrivateServer = {
  readonly world: World
  readonly client: Client
  readonly objects: ObjectBackupCalls /** Those of `client`, which is root. */
  readonly options: ClientOptions
}

export async function withPrivateServer<T>(
  host: World,
  { directory: dataDirectory, name, address }: Pick<Restored, 'directory' | 'name' | 'address'>,
  use: (server: PrivateServer) => Promise<T>,
  changes: Partial<StartServerOptions> = {},
): Promise<T> {
  const world: World = { ...host, network: createPrivateNetwork((callback) => host.endOfTurn(callback)) }
  // A configured key is not stored.
  const { clusterKey = host.random.bytes(32) } = changes
  const options = {
    name,
    dataDirectory,
    // Another address would be stored as a move.
    listen: address,
    ...(changes.cluster === undefined && { join: [address] }),
    clusterKey,
    insecure: true,
    authTokenTtlMs: TOKEN_TTL_MS,
    quotaBytes: NO_QUOTA_BYTES,
    objectQuotaBytes: NO_QUOTA_BYTES,
    ...changes,
  }
  const server = await completed<RunningServer>((done) => startServer(world, options, () => undefined, done))
  const connection = {
    endpoints: [address],
    dialLeaders: false,
    timeoutMs: TIMEOUT_MS,
    metadata: { token: rootToken(host, clusterKey) },
  }
  const [client, objects] = [connectClient(world, connection), connectObjectBackup(world, connection)]
  try {
    // A writer has recovered before it starts, and may hand over at once.
    if (!changes.backup) await awaitRecovery(world, { address, client })
    return await use({ world, client, objects, options: connection })
  } finally {
    client.close()
    objects.close()
    await new Promise<void>((stopped) => server.stop(stopped))
  }
}
