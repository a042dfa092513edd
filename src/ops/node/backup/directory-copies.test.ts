/** The copies that a rescue backup starts its servers from: what they have, and that the originals stay as they were. */
import assert from 'node:assert/strict'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { amendLogs, readIdentity, saveIdentity, type Identity, type StoredLogs } from '../../../cluster/member/index.ts'
import { clusterId, EMPTY, groupId, logIndex, memberId, term, type Done } from '../../../platform/base/index.ts'
import { openNodeWorld } from '../../../platform/world/node/index.ts'
import { withDirectoryCopies } from './directory-copies.ts'

const COPIED = ['copies.json', 'metadata', 'metadata-delta', 'engine/data.mdb', 'files/a/blob']
const LEFT_OUT = ['lineage', 'files/lost+found/orphan']

const resultOf = async <T>(call: (done: Done<T>) => void): Promise<T> =>
  new Promise((resolve) => call((result) => resolve(result.ok ? result.value : assert.fail(result.error.message))))

function filesOf(directory: string): ReadonlyMap<string, string> {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' })
  const files = names.filter((name) => statSync(join(directory, name)).isFile())
  return new Map(files.map((name) => [name, readFileSync(join(directory, name), 'latin1')]))
}

function setUp(t: TestContext) {
  const root = mkdtempSync(join(tmpdir(), 'skein-originals-'))
  const world = openNodeWorld({ onFail: assert.fail })
  t.after(() => (world.stop(), rmSync(root, { recursive: true, force: true })))

  /** That of a removed server. Each digit is the term of a log entry, of which only the first is known to be committed. */
  const createDirectory = async (name: string, terms: string, cluster = 1n): Promise<string> => {
    const directory = join(root, name)
    for (const file of [...COPIED, ...LEFT_OUT]) {
      mkdirSync(dirname(join(directory, file)), { recursive: true })
      writeFileSync(join(directory, file), `${file} of ${name}`, { mode: 0o400 })
    }
    const ids = { cluster: clusterId(cluster), member: memberId(1n), instance: new Uint8Array(16), incarnation: 1n }
    const flags = { joined: false, founded: true, hasMoved: false, removed: true, lostDisk: true, level: 0 }
    const peers = { bootstrap: [], peers: new Map(), peerLevels: new Map() }
    const identity = { name, address: '127.0.0.1:1', token: 'token', ...ids, ...flags, ...peers }
    await resultOf<void>((done) => saveIdentity(world, directory, identity, done))
    const write = {
      group: groupId(1),
      base: { index: logIndex(0), term: term(0), config: EMPTY },
      entries: Array.from(
        terms,
        (digit, i) => ({ index: logIndex(i + 1), term: term(Number(digit)), type: 'normal', data: EMPTY }) as const,
      ),
      hardState: { term: term(9), vote: undefined, commit: logIndex(1) },
    }
    await resultOf((done) => amendLogs(world, directory, [write], done))
    return directory
  }
  return { root, world, createDirectory }
}

test('a copy has all state, may start, and replays its log unless a later leader has overwritten it', async (t) => {
  const { root, world, createDirectory } = setUp(t)
  const originals = [await createDirectory('S1', '1111'), await createDirectory('S2', '112')]
  symlinkSync(join(root, 'S2', 'metadata'), join(root, 'S1', 'engine', 'linked'))
  const before = filesOf(root)
  const scratch = await withDirectoryCopies(world, originals, async (copies) => {
    const commits: unknown[] = []
    for (const { dataDirectory, name, engine } of copies) {
      const files = filesOf(dataDirectory)
      for (const file of COPIED) assert.equal(files.get(file), `${file} of ${name}`)
      for (const file of LEFT_OUT) assert.ok(!files.has(file), file)
      assert.equal(statSync(join(dataDirectory, 'engine', 'data.mdb')).mode & 0o777, 0o600)
      writeFileSync(join(dataDirectory, 'engine', 'linked'), 'written by the copy’s server')
      const identity = await resultOf<Identity | undefined>((done) => readIdentity(world, dataDirectory, done))
      assert.deepEqual([identity?.removed, identity?.lostDisk, engine], [false, false, 'lmdb'])
      const [log] = await resultOf<StoredLogs>((done) => amendLogs(world, dataDirectory, [], done))
      commits.push(log?.hardState.commit)
    }
    assert.deepEqual(commits, [1, 3])
    return copies.map(({ dataDirectory }) => dataDirectory)
  })
  assert.deepEqual(filesOf(root), before)
  assert.ok(!scratch.some((directory) => existsSync(directory)))
})

test('directories of two clusters are refused, as is one that a server changes meanwhile', async (t) => {
  const { root, world, createDirectory } = setUp(t)
  const [own, foreign] = [await createDirectory('S1', '1'), await createDirectory('S2', '1', 2n)]
  const copy = async (...originals: string[]) =>
    withDirectoryCopies(world, originals, async () => assert.fail('copied'))
  await assert.rejects(copy(own, foreign), { code: 'wrong-cluster' })
  await assert.rejects(copy(own, root), { code: 'not-found' })

  let sizeBytes = 0
  let writing = setImmediate(function grow() {
    writeFileSync(join(own, 'engine', 'growing'), new Uint8Array(++sizeBytes))
    writing = setImmediate(grow)
  })
  await assert.rejects(copy(own), { code: 'data-in-use' }).finally(() => clearImmediate(writing))
})
