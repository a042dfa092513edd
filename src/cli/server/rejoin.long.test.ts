/** `--rejoin` deletes a directory's files only if its member was removed and they hold no data. */
import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { clusterId, groupId, memberId } from '../../platform/base/index.ts'
import { openHostedReplicas, saveIdentity, type HostedReplicas, type Identity } from '../../cluster/member/index.ts'
import { completed } from '../../ops/node/supervisor/index.ts'
import type { DirectoryLock, World } from '../../platform/world/index.ts'
import { isLockFile } from '../../platform/world/node/index.ts'
import { temporaryDirectory } from '../cli.testkit.ts'
import { withWorld } from '../client-session.ts'
import { setRemovedMemberAside } from './rejoin.ts'

const REMOVED: Identity = {
  cluster: clusterId(1n),
  member: memberId(0xabn),
  name: 'S4',
  token: undefined,
  joined: true,
  isData: true,
  instance: new Uint8Array(16),
  incarnation: 1n,
  founded: false,
  address: '127.0.0.1:1',
  hasMoved: false,
  removed: true,
  lostDisk: false,
  level: 0,
  bootstrap: [],
  peers: new Map(),
  peerLevels: new Map(),
}
const OTHERS = ['cluster-key', 'server.log', 'tls.pem']
const OWN = ['engine', 'files', 'identity.json', 'log', 'past.events']

function write(directory: string, path: string): void {
  mkdirSync(dirname(join(directory, path)), { recursive: true })
  writeFileSync(join(directory, path), 'content')
}

/** Returns the names in the directory after `--rejoin`, and those of `removed-ab` with a slash in front. */
async function namesAfter(
  identity: Partial<Identity>,
  prepare: (directory: string, world: World) => unknown = () => undefined,
): Promise<readonly string[]> {
  const temporary = temporaryDirectory()
  const { path } = temporary
  try {
    for (const file of [...OTHERS, 'log/1', 'engine/data.mdb', 'past.events']) write(path, file)
    mkdirSync(join(path, 'files/1/3f'), { recursive: true })
    await withWorld(async (_connect, world) => {
      await completed<void>((done) => saveIdentity(world, path, { ...REMOVED, ...identity }, done))
      await prepare(path, world)
      await setRemovedMemberAside(world, path, 'S4')
      return 0
    })
    return readdirSync(path)
      .filter((name) => !isLockFile(name))
      .flatMap((name) => (name === 'removed-ab' ? readdirSync(join(path, name)).map((one) => `/${one}`) : [name]))
      .toSorted()
  } finally {
    await temporary.remove()
  }
}
const kept = (...extra: string[]): string[] => [...[...OWN, ...extra].map((name) => `/${name}`), ...OTHERS].toSorted()

test('the files of an empty removed member are deleted, and no others', async () => {
  assert.deepEqual(await namesAfter({}), OTHERS)
  assert.deepEqual(await namesAfter({}, (path) => write(path, 'metadata-delta')), OTHERS)
})

test('files that may hold a replica or a blob are kept', async () => {
  assert.deepEqual(await namesAfter({}, (path) => write(path, 'files/1/3f/blob-0')), kept())
  assert.deepEqual(await namesAfter({ isData: false }), kept())
  assert.deepEqual(await namesAfter({}, (path) => write(path, 'copies.json')), kept('copies.json'))
  assert.deepEqual(await namesAfter({}, (path) => write(path, 'removed-ab/notes')), kept('notes'))
  const host = async (path: string, world: World): Promise<void> => {
    const hosted = await completed<HostedReplicas>((done) => openHostedReplicas(world, path, done))
    await completed<void>((done) => hosted.put({ space: groupId(2), copy: memberId(7n), isLeaving: false }, done))
  }
  assert.deepEqual(await namesAfter({}, host), kept('copies.json'))
})

test('a move that a crash interrupted is completed, and still keeps a blob', async () => {
  const interrupt = (path: string): void => {
    write(path, 'files/1/3f/blob-0')
    mkdirSync(join(path, 'removed-ab'))
    renameSync(join(path, 'files'), join(path, 'removed-ab/files'))
  }
  assert.deepEqual(await namesAfter({}, interrupt), kept())
})

test('the directory of a member, of another server, or of a running one is left alone', async () => {
  for (const identity of [{ removed: false }, { name: 'S5' }])
    assert.deepEqual(await namesAfter(identity), [...OWN, ...OTHERS].toSorted())
  let lock: DirectoryLock | undefined
  const hold = async (path: string, { disk }: World): Promise<void> => {
    lock = await completed<DirectoryLock>((done) => disk.lock(path, done))
  }
  await assert.rejects(namesAfter({}, hold), { code: 'data-in-use' })
  lock?.release()
})
