/** An operator with a backup directory, for tests that back up and restore one simulated server. */
import assert from 'node:assert/strict'
import { connectClient, type BackupSession, type Client } from '../../client/index.ts'
import { clusterTest, type ClusterTest, type ClusterTestOptions } from '../../cluster/member/scenario.testkit.ts'
import { backUp, BackupDirectory, openRestore } from '../../lab/index.ts'
import { sendS3Request } from '../../lab/scenarios/s3-client.ts'
import { failure, FLOOR_LEVEL, MAX_SUPPORTED_LEVEL, SkeinError, utf8 } from '../../platform/base/index.ts'
import type { BackupContext, SaveReport } from '../backup/index.ts'
import type { ObjectsSource, Restore } from './index.ts'

export type OpenSnapshot = Restore & { readonly objects: ObjectsSource }

export type Operator = {
  readonly it: ClusterTest
  readonly client: Client
  readonly context: BackupContext
  /** What the restores have printed, and `exit 1` if they have asked for that. */
  readonly lines: string[]
  /** `meanwhile` runs between the two listings of objects. */
  readonly save: (meanwhile?: () => Promise<unknown>) => Promise<SaveReport>
  readonly open: (snapshot: SaveReport) => Promise<OpenSnapshot>
  readonly s3: (method: 'PUT' | 'DELETE', ...paths: readonly string[]) => Promise<void>
  /** The statuses of unsigned GET requests. */
  readonly anonymous: (...paths: readonly string[]) => Promise<readonly number[]>
}

export class Interrupted extends Error {}

export function operatorTest(
  name: string,
  use: (operator: Operator) => Promise<void>,
  settings: ClusterTestOptions = {},
): void {
  clusterTest(name, { servers: 1, ...settings }, async (it) => {
    const level = settings.server?.beginsAsOlder === true ? FLOOR_LEVEL : MAX_SUPPORTED_LEVEL
    await it.until('it is ready', () => it.cluster.leader()?.running?.status().level === level)
    const { world } = it.simulation.process('operator')
    const options = { endpoints: it.cluster.endpoints }
    const [address = ''] = options.endpoints
    const client = connectClient(world, options)
    const context = new BackupDirectory().open('operator', { world })
    const key = await client.accessKeys.create()
    const lines: string[] = []
    await use({
      it,
      client,
      context,
      lines,
      async save(meanwhile) {
        const snapshot: Client['maintenance']['snapshot'] = async function* (...given) {
          await meanwhile?.()
          yield* client.maintenance.snapshot(...given)
        }
        // Without a backup session there is no instant, so the snapshot has what changes meanwhile too.
        const backupSession = (): BackupSession =>
          Object.assign(client.maintenance.backupSession(), {
            read: async () => Promise.reject(new SkeinError(failure('permission-denied', 'no session'))),
          })
        const maintenance = { ...client.maintenance, ...(meanwhile && { snapshot, backupSession }) }
        return backUp({ world, options, client: { ...client, maintenance } }, context)
      },
      async open(snapshot) {
        const restore = await openRestore({ world, options, client }, context, snapshot.name, (line) =>
          lines.push(line),
        )
        return { ...restore, objects: restore.objects ?? assert.fail(), onInexact: () => lines.push('exit 1') }
      },
      async s3(method, ...paths) {
        for (const path of paths) {
          const body = utf8(method === 'PUT' ? path : '')
          assert.ok((await sendS3Request(world, address, key, { method, path: encodeURI(path), body })).status < 300)
        }
      },
      anonymous: async (...paths) =>
        Promise.all(
          paths.map(
            async (path) =>
              (await sendS3Request(world, address, undefined, { method: 'GET', path: encodeURI(path) })).status,
          ),
        ),
    })
  })
}

/** Makes a restore stop before it opens its new buckets. */
export function neverOpening({ calls, ...source }: ObjectsSource): ObjectsSource {
  const restoreBucket: typeof calls.restoreBucket = async (request) =>
    request.opens ? Promise.reject(new Interrupted()) : calls.restoreBucket(request)
  return { ...source, calls: { ...calls, restoreBucket } }
}
