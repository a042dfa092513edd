/**
 * `skein restore BACKUP --data DIR`: restores everything into the directory of a single server. A private server runs on
 * it, and takes the restore of a whole cluster. No other server starts there until that has finished.
 */
import { randomUUID } from 'node:crypto'
import { resolve } from 'node:path'
import { connectClient } from '../../client/index.ts'
import { readIdentity, saveClusterKey, saveIdentity, type Identity } from '../../cluster/member/index.ts'
import { beginCopy, completeCopy, discardCopy, requireNoStore, withPendingIdentity } from '../../ops/archive/index.ts'
import { withDisk } from '../../ops/node/backup-files/index.ts'
import { completed } from '../../ops/node/supervisor/index.ts'
import { inspectCluster } from '../../ops/restore/index.ts'
import { invariant } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { CommandSession } from '../client-session.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { readClusterKey } from '../server/server.ts'
import { withScratch } from './archive/download.ts'
import { withPrivateServer } from './archive/private-server.ts'
import { openSource, type RestoreSource } from './restore-source.ts'
import { restoreEverything } from './restore-whole-cluster.ts'

/** The defaults of `Skein.open`. The first server on the directory replaces both. */
const SERVER = { name: 'S1', address: '127.0.0.1:7701' } as const

type DirectoryRestore = {
  readonly world: World
  readonly parsed: Parsed
  readonly output: Output
  readonly source: RestoreSource
}

export async function restoreDirectory(location: string, parsed: Parsed, output: Output): Promise<number> {
  const keyFile = parsed.text('cluster-key-file')
  const clusterKey = keyFile === undefined ? undefined : readClusterKey(keyFile)
  const given = parsed.text('data') ?? ''
  const directory = resolve(given)
  return withDisk(async (world) => {
    await requireNoStore(world, directory)
    const restore = { world, parsed, output, source: await openSource(world, location, parsed, output) }
    if (parsed.flag('dry-run')) return withScratch(async (scratch) => runRestore(restore, scratch))

    await beginCopy(world, directory)
    const pending = withPendingIdentity(world, directory)
    let exitCode: number
    try {
      exitCode = await runRestore({ ...restore, world: pending }, directory)
      if (clusterKey !== undefined) await completed((done) => saveClusterKey(world, directory, clusterKey, done))
      await disown(pending, directory)
    } catch (error) {
      await discardCopy(world, directory)
      throw error
    }
    await completeCopy(world, directory)
    if (!output.json) output.print(`${given} is restored. Start your application on it, or skein server.`)
    return exitCode
  })
}

async function runRestore(
  { world: host, parsed, output, source }: DirectoryRestore,
  directory: string,
): Promise<number> {
  // The token gives the store a cluster id of its own, so that it never mixes with the old servers.
  const founder = { cluster: [SERVER], clusterToken: randomUUID() }
  const addresses = [SERVER.address]
  return withPrivateServer(
    host,
    { ...SERVER, directory },
    async ({ world, client, options }) => {
      const endpoints = { addresses, from: 'option', directory: undefined } as const
      const session: CommandSession = { world, endpoints, options, connect: (given) => connectClient(world, given) }
      const status = await inspectCluster({ client, addresses })
      return restoreEverything(parsed, output, { client, session, status, source, hasCredentials: true })
    },
    founder,
  )
}

/** A snapshot has neither the name nor the token that the application has configured. */
async function disown(world: World, directory: string): Promise<void> {
  const identity = await completed<Identity | undefined>((done) => readIdentity(world, directory, done))
  invariant(identity !== undefined, 'restored-server-has-identity')
  await completed((done) => saveIdentity(world, directory, { ...identity, token: undefined, isUnclaimed: true }, done))
}
