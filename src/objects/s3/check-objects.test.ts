/** Tests the paginated report of lost and at-risk objects. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromLatin1, latin1, ok } from '../../platform/base/index.ts'
import { contentKeys, encodeBlobList, encodeLostBlob, lostKey, putOp } from '../metadata/index.ts'
import type { UnaryHandler } from '../../api/listener/index.ts'
import type { CheckObjectsResponse } from '../../protocol/wire/index.ts'
import { CHECK_OBJECTS_RESPONSE, CHECK_OBJECTS_REQUEST } from '../../protocol/wire/index.ts'
import { checkHandler, type CheckObjectsContext } from './check-objects.ts'
import { MemorySpace } from './memory-space.testkit.ts'

const OBJECTS = 2_600
/** The at-risk placement group. Every second object has a blob in it. */
const ENDANGERED = 5
const VERSION = 'fffffffe0123456789abcdef'
const SERVERS = [1n, 2n, 3n]

const nameOf = (at: number): string => `${at % 3 === 0 ? 'cats' : 'dogs'}/${String(at).padStart(5, '0')}`

/** Every thousandth object has lost one byte of its blob. */
function spaceWithFiles(): MemorySpace {
  const space = new MemorySpace()
  const success = Array.from({ length: OBJECTS }, (_, at) => {
    const blob = { group: at % 2 === 0 ? ENDANGERED : 6, id: String(at).padStart(32, '0'), sizeBytes: 10 }
    const lost = at % 1000 === 1 ? [putOp(lostKey(blob), encodeLostBlob({ lostBytes: 1, wholeOn: [] }))] : []
    // Some objects have a per-version blob list.
    const { list } = contentKeys(nameOf(at), { version: at % 5 === 0 ? VERSION : '', isNull: false })
    return [putOp(fromLatin1(list), encodeBlobList({ blobs: [blob] })), ...lost]
  }).flat()
  space.store.commit({ compare: [], success, failure: [] }, { untilMs: 0 }, () => {})
  space.settle()
  return space
}

test('every lost or at-risk object is reported once, in pages that meet their deadline', () => {
  const space = spaceWithFiles()
  let nowMs = 1_000_000
  let takesMs = 0
  const context: CheckObjectsContext = {
    world: { clock: { monotonicMs: () => nowMs, wallMs: () => 0, setTimer: () => assert.fail() } },
    store: {
      read(ranges, untilMs, done) {
        assert.ok(untilMs > nowMs)
        nowMs += takesMs
        space.store.read(ranges, untilMs, done)
      },
    },
    blobs: space.blobs,
    inspect: (_without, _untilMs, done) =>
      done({ servers: [], away: new Set([3n]), endangered: new Set([ENDANGERED]), missing: 0 }),
    nameCopies: () => SERVERS,
    missingNameCopies: () => 0,
    refresh: (_untilMs, done) => done(ok()),
  }
  const req = (bucket: string, after: Uint8Array): CheckObjectsResponse => {
    let response: Uint8Array | undefined
    const call = {
      deadlineMs: nowMs + 60_000,
      respond: ([bytes]: readonly Uint8Array[]) => void (response = bytes),
      fail: () => assert.fail('the files can be read'),
    }
    const message = CHECK_OBJECTS_REQUEST.encode({ without: [2n], after, bucket })
    checkHandler(context)(message, call as unknown as Parameters<UnaryHandler>[1])
    space.settle()
    const decoded = CHECK_OBJECTS_RESPONSE.decode(response ?? assert.fail('no answer'))
    assert.ok(decoded.ok)
    return decoded.value
  }
  // Fast reads fill a page, and slow ones truncate it.
  for (const [within, eachMs] of [
    ['', 70],
    ['cats', 70],
    ['', 400],
  ] as const) {
    takesMs = eachMs
    const found = new Map<string, number>()
    let after: Uint8Array = new Uint8Array()
    do {
      const beganMs = nowMs
      const { files, next, nameCopies, nameCopiesLeft } = req(within, after)
      assert.ok(files.length <= 1_100 && nowMs - beganMs < 3_000, `${files.length} files in ${nowMs - beganMs} ms`)
      assert.deepEqual([nameCopies, nameCopiesLeft], [3, 1])
      for (const { bucket, key, lostBytes, version } of files) {
        assert.equal(version, Number(latin1(key)) % 5 === 0 ? VERSION : '')
        assert.ok(!found.has(`${bucket}/${latin1(key)}`))
        found.set(`${bucket}/${latin1(key)}`, lostBytes)
      }
      after = next
    } while (after.length > 0)
    const expected = Array.from({ length: OBJECTS }, (_, at) => at).flatMap((at) =>
      (at % 2 === 0 || at % 1000 === 1) && nameOf(at).startsWith(within)
        ? [[nameOf(at), at % 1000 === 1 ? 1 : 0] as const]
        : [],
    )
    assert.deepEqual(found, new Map(expected.sort(([one], [other]) => (one < other ? -1 : 1))))
  }
})
