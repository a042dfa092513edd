/** Backup commands of early releases would omit shards and packed objects, and report success. So their calls are refused. */
import assert from 'node:assert/strict'
import { createServerConnection, type CallResult } from '../client/rpc/index.ts'
import { clusterTest } from '../cluster/member/scenario.testkit.ts'
import { EMPTY } from '../platform/base/index.ts'
import { LIST_SPACES_REQUEST, OBJECT_BACKUP_PATHS, SPACE_PATHS } from '../protocol/wire/index.ts'

clusterTest(
  'a list of spaces without shards, and a snapshot without packs, are refused',
  { servers: 1 },
  async (it) => {
    const { address } = await it.leader()
    const { world } = it.simulation.process('backup')
    const connection = createServerConnection(world, address, undefined, 1_000)
    const statusOf = async (path: string, message: Uint8Array): Promise<string> => {
      const request = { path, message, metadata: () => new Map<string, string>(), deadlineMs: Infinity }
      return (await new Promise<CallResult>((done) => connection.call(request, done))).status.message
    }
    const list = async (parts: boolean) =>
      statusOf(SPACE_PATHS.list, LIST_SPACES_REQUEST.encode({ serializable: false, parts }))
    assert.equal(await list(true), '')
    assert.match(await list(false), /without their shards.*upgrade/)
    assert.match(await statusOf(OBJECT_BACKUP_PATHS.snapshot, EMPTY), /too old to save packed objects/)
    connection.close()
  },
)
