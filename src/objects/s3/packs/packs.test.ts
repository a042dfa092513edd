/** Tests packers and sweeps against S3 requests: each invariant in a directed race, then all in random ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawsOf } from '../../../lab/index.ts'
import { equalBytes, utf8 } from '../../../platform/base/index.ts'
import {
  decodePointer,
  encodeLostBlob,
  encodePointer,
  GARBAGE,
  lostKey,
  pointerIn,
  putOp,
} from '../../metadata/index.ts'
import { versioningBody, type Service } from '../service.testkit.ts'
import {
  bodyOf,
  Leader,
  MAX_AGE_MS,
  OBJECT_BYTES,
  openService,
  openSweeper,
  packIds,
  pointersIn,
} from './packs.testkit.ts'

const FOUR = ['a', 'b', 'c', 'd'] as const

const read = (service: Service, path: string): string => service.must(`GET /photos/${path}`).text
const sweep = (service: Service, options = {}) => new Leader(service).sweep(options).run().outcome

function packed(names: readonly string[] = FOUR): Service {
  const service = openService(names)
  new Leader(service).pack().run()
  return service
}

function assertNoneDangles(service: Service, note: string = ''): void {
  const ids = packIds(service)
  for (const [key, { pack }] of pointersIn(service)) assert.ok(ids.includes(pack.id), `${key} dangles ${note}`)
}

test('a pointer has 30 bytes, and is one only for an object of its length', () => {
  const pointer = { pack: { group: 255, id: 'ab'.repeat(16), sizeBytes: 2_000 }, offset: 1_400, length: 600 }
  const bytes = encodePointer(pointer)
  assert.equal(Buffer.from(bytes).toString('hex'), `f1ff${'ab'.repeat(16)}000007d00000057800000258`)
  assert.deepEqual([pointerIn(bytes, 600), pointerIn(bytes, 30)], [pointer, undefined])
  assert.equal(decodePointer(bytes.with(29, 0x59)), undefined, 'it ends beyond its pack')
  assert.throws(() => encodePointer({ ...pointer, length: 30 }), /pointer-in-pack/)
})

test('packed objects are read whole, in ranges and as parts, and less than a pack stays inline', () => {
  const service = packed([...FOUR, 'e'])
  assert.deepEqual([packIds(service).length, pointersIn(service).size], [1, 4])
  for (const name of [...FOUR, 'e']) assert.equal(read(service, name), bodyOf(name))
  assert.equal(service.must('GET /photos/c', { fields: { range: 'bytes=597-' } }).text, bodyOf('c').slice(597))
  assert.equal(service.must('HEAD /photos/c').fields['content-length'], `${OBJECT_BYTES}`)
  assert.equal(service.must('GET /photos/c?partNumber=1').text, bodyOf('c'))
  service.checkBlobs()
})

test('a copy of a packed object has its own bytes, and a conditional write replaces the pointer', () => {
  const service = packed()
  service.must('PUT /photos/copy', { fields: { 'x-amz-copy-source': '/photos/a' } })
  const etag = service.must('HEAD /photos/b').fields['etag'] ?? ''
  service.must('PUT /photos/b', { body: bodyOf('new'), fields: { 'if-match': etag } })
  service.must('PUT /photos/c', { fields: { 'x-amz-copy-source': '/photos/c', 'x-amz-metadata-directive': 'REPLACE' } })
  assert.deepEqual([...pointersIn(service).keys()], ['d/photos/a', 'd/photos/c', 'd/photos/d'])
  assert.deepEqual(
    ['copy', 'b', 'c'].map((name) => read(service, name)),
    ['a', 'new', 'c'].map(bodyOf),
  )
  service.disks = 'unreadable'
  assert.equal(
    service.ask('PUT /photos/other', { fields: { 'x-amz-copy-source': '/photos/a' } }).outcome,
    '500 InternalError',
  )
})

test('no pointer is written unless its pack is committed', () => {
  const service = openService(FOUR)
  const leader = new Leader(service).pack()
  leader.run(() => leader.waitsFor === 'commit')
  // The lease of the uncommitted blob expires, and its chunks may be removed.
  const [[record] = assert.fail()] = service.space.under('c/')
  service.blobs.abandon({ group: 0, id: record.slice(-32) })
  leader.run()
  assert.equal(pointersIn(service).size, 4)
  assertNoneDangles(service)
  service.checkBlobs()
})

test('a pointer replaces only the content that was packed', () => {
  const service = openService(FOUR)
  const leader = new Leader(service).pack().run(() => packIds(service).length === 1)
  service.must('PUT /photos/a', { body: bodyOf('new') })
  service.must('DELETE /photos/b')
  leader.run()
  assert.equal(read(service, 'a'), bodyOf('new'))
  assert.deepEqual([...pointersIn(service).keys()], ['d/photos/c', 'd/photos/d'])
})

test('a deposed leader adds no pointer to a pack that a sweep has sealed', () => {
  const service = openService(FOUR)
  const deposed = new Leader(service).pack().run(() => packIds(service).length === 1)
  const sweeper = new Leader(service).sweep().step()
  // The scan has found no pointer, and the pack is about to be freed.
  sweeper.step().run(() => sweeper.waitsFor === 'commit')
  deposed.step()
  assert.equal(sweeper.run().outcome?.freedPacks, 1)
  assertNoneDangles(service)
  deposed.run()
  assert.equal(pointersIn(service).size, 4, 'the content goes into another pack')
  assertNoneDangles(service)
})

test('a pack stays for one pointer on the last page of the scan, and is then freed as garbage', () => {
  const service = openService()
  service.must('PUT /photos?versioning', versioningBody('Enabled'))
  for (const name of ['0', '1', '2', '3', '4']) service.must(`PUT /photos/${name}`, { body: name })
  const versions = FOUR.map(
    (name) => service.must(`PUT /photos/${name}`, { body: bodyOf(name) }).fields['x-amz-version-id'],
  )
  new Leader(service).pack().run()
  const remove = (at: number) => service.must(`DELETE /photos/${FOUR[at]}?versionId=${versions[at]}`)
  remove(0)
  remove(1)
  assert.deepEqual(sweep(service), { packs: 1, pointers: 2, freedPacks: 0, movedObjects: 0 })
  remove(2)
  remove(3)
  const [id] = packIds(service)
  assert.equal(sweep(service)?.freedPacks, 1)
  assert.deepEqual([packIds(service), service.space.under(GARBAGE).map(([key]) => key)], [[], [GARBAGE + id]])
  service.checkBlobs()
})

test('a pack is rewritten if less than half is alive, or if it is old and has dead bytes', () => {
  for (const [deleted, ageMs, moved] of [
    [0, MAX_AGE_MS, 0],
    [1, MAX_AGE_MS - 1, 0],
    [1, MAX_AGE_MS, 3],
    [1, -MAX_AGE_MS, 3],
    [2, 0, 0],
    [3, 0, 1],
  ] as const) {
    const service = packed()
    const [old] = packIds(service)
    for (const name of FOUR.slice(0, deleted)) service.must(`DELETE /photos/${name}`)
    const nowMs = service.world.clock.wallMs() + ageMs
    assert.equal(sweep(service, { nowMs })?.movedObjects, moved, `${deleted} deleted at ${ageMs} ms`)
    assert.equal(sweep(service)?.freedPacks, Math.sign(moved))
    assert.equal(packIds(service).includes(old ?? ''), moved === 0)
    for (const name of FOUR.slice(deleted)) assert.equal(read(service, name), bodyOf(name))
  }
})

test('a sweep moves noncurrent versions, and leaves what it cannot read', () => {
  const service = packed()
  for (const name of ['b', 'c', 'd']) service.must(`DELETE /photos/${name}`)
  service.must('PUT /photos?versioning', versioningBody('Enabled'))
  service.must('PUT /photos/a', { body: 'newer' })
  service.disks = 'unreadable'
  assert.deepEqual(sweep(service), { packs: 1, pointers: 1, freedPacks: 0, movedObjects: 0 })
  service.disks = 'well'
  assert.equal(sweep(service)?.movedObjects, 1)
  assert.equal(sweep(service)?.freedPacks, 1)
  assert.equal(read(service, 'a?versionId=null'), bodyOf('a'))
})

test('a sweep that cannot write a pack completes, so that a later one frees space', () => {
  const service = packed([...FOUR, 'e', 'f', 'g', 'h'])
  for (const name of ['b', 'c', 'd']) service.must(`DELETE /photos/${name}`)
  service.disks = 'full'
  const sweeper = openSweeper(service)
  assert.deepEqual(sweeper.sweep(), { packs: 2, pointers: 5, freedPacks: 0, movedObjects: 0 })
  for (const name of ['e', 'f', 'g', 'h']) service.must(`DELETE /photos/${name}`)
  sweeper.passDays(1)
  assert.equal(sweeper.sweep().freedPacks, 1)
  assert.equal(read(service, 'a'), bodyOf('a'))
})

test('the sweep that follows a rewrite does not rewrite old packs again', () => {
  const service = packed([...FOUR, 'e', 'f', 'g', 'h'])
  const sweeper = openSweeper(service)
  sweeper.passDays(30)
  service.must('DELETE /photos/a')
  assert.equal(sweeper.sweep().movedObjects, 3)
  service.must('DELETE /photos/e')
  assert.deepEqual(sweeper.sweep(), { packs: 3, pointers: 6, freedPacks: 1, movedObjects: 0 })
  sweeper.passDays(1)
  assert.equal(sweeper.sweep().movedObjects, 3)
})

test('a sweep that began during many deletions is followed by one after their end', () => {
  const sweeper = openSweeper(packed())
  sweeper.sweep()
  const removed = [10, 5_000, 300, 10, 0, 5_000, 0, 10]
  assert.deepEqual(
    removed.map((count) => sweeper.poll(count)),
    [false, true, true, false, false, true, false, false],
  )
})

test('a new loss marker starts one sweep, which empties the damaged pack, on whatever page the marker is', () => {
  const service = packed([...FOUR, 'e', 'f', 'g', 'h'])
  const sweeper = openSweeper(service)
  sweeper.sweep()
  const packOf = (name: string) => pointersIn(service).get(`d/photos/${name}`)?.pack ?? assert.fail()
  const [damaged, intact] = [packOf('a'), packOf('e')]
  const others = ['!0', '!1', '!2'].map((id) => ({ group: 0, id }))
  const marker = encodeLostBlob({ lostBytes: 1, wholeOn: [] })
  const success = [...others, damaged].map((blob) => putOp(lostKey(blob), marker))
  service.store.commit({ compare: [], success, failure: [] }, { untilMs: service.nowMs + 1 }, () => {})
  service.settle()
  assert.deepEqual([sweeper.poll(), sweeper.poll(), sweeper.poll()], [true, true, false])
  assert.deepEqual([packIds(service).includes(damaged.id), packOf('e')], [false, intact])
  for (const name of FOUR) assert.equal(read(service, name), bodyOf(name))
})

test('an object whose content looks like a pointer is never moved', () => {
  const service = packed()
  const lookalike = encodePointer(pointersIn(service).get('d/photos/a') ?? assert.fail())
  for (const name of FOUR) service.must(`DELETE /photos/${name}`)
  service.must('PUT /photos/a', { body: lookalike })
  assert.equal(sweep(service)?.movedObjects, 0)
  assert.deepEqual(service.must('GET /photos/a').body, lookalike)
})

const FIRST_SEED = Number(process.env['SKEIN_SEED'] ?? 1)
const SEEDS = Number(process.env['SKEIN_SEEDS'] ?? 12)

/** Clients write while three leaders pack and sweep, and lose responses. Returns the packs that were freed. */
function race(seed: number): number {
  const note = `SKEIN_SEED=${seed} SKEIN_SEEDS=1`
  const draws = drawsOf(seed, 'packs', 'race')
  let drawn = 0
  const below = (count: number): number => draws.integer(drawn++, count)
  const service = openService()
  /** The content of each version, by its path. */
  const model = new Map<string, Uint8Array>()
  const pathOf = (name: string, { fields }: ReturnType<Service['must']>): string =>
    `${name}?versionId=${fields['x-amz-version-id'] ?? 'null'}`
  const write = (): void => {
    const [name, which] = [`k${below(8)}`, below(20)]
    const [path, body] = Array.from(model)[below(model.size + 1)] ?? []
    if (which === 0) service.must('PUT /photos?versioning', versioningBody(below(2) === 0 ? 'Enabled' : 'Suspended'))
    else if (which < 7 && path !== undefined) {
      service.must(`DELETE /photos/${path}`)
      model.delete(path)
    } else if (which < 9 && body !== undefined) {
      const fields = { 'x-amz-copy-source': `/photos/${path}`, 'x-amz-metadata-directive': 'REPLACE' }
      model.set(pathOf(name, service.must(`PUT /photos/${name}`, { fields })), body)
    } else {
      const content = utf8(bodyOf(`${drawn}`))
      model.set(pathOf(name, service.must(`PUT /photos/${name}`, { body: content })), content)
    }
  }
  const leaders = [0, 1, 2].map(() => new Leader(service))
  for (let turn = 0; turn < 400; turn++) {
    // The last leader is slow, as if deposed.
    const leader = leaders[[0, 0, 0, 0, 1, 1, 1, 2][below(11)] ?? -1]
    if (leader === undefined) write()
    else if (leader.waitsFor !== undefined) leader.step(below(10) === 0)
    else if (below(2) === 0) leader.pack()
    else leader.sweep({ maxAgeMs: below(2) * MAX_AGE_MS })
    assertNoneDangles(service, note)
  }
  for (const leader of leaders) leader.run()
  for (let sweeps = 0; sweeps < 2; sweeps++) sweep(service, { maxAgeMs: 0 })
  for (const [path, body] of model)
    assert.ok(equalBytes(service.must(`GET /photos/${path}`).body, body), `${path}: ${note}`)
  const pointers = Array.from(pointersIn(service).values())
  const packs = new Map(pointers.map(({ pack }) => [pack.id, pack.sizeBytes]))
  const storedBytes = Array.from(packs.values()).reduce((sum, sizeBytes) => sum + sizeBytes, 0)
  assert.deepEqual(
    [packIds(service).length, storedBytes],
    [packs.size, pointers.length * OBJECT_BYTES],
    `dead bytes: ${note}`,
  )
  service.checkBlobs()
  return service.space.under(GARBAGE).length
}

test('in random races every version keeps its content, and two sweeps leave no dead byte', () => {
  let freed = 0
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) freed += race(seed)
  assert.ok(freed > SEEDS, `only ${freed} packs were freed`)
})
