import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Blobs } from '../../storage/blobs/index.ts'
import { ok } from '../../platform/base/index.ts'
import { createBodyReceiver, tooLarge } from './request-body.ts'

/** `told` collects each outcome. Bodies over `inlineBytes` go into blobs. */
function begin(given: { readonly inlineBytes: number; readonly limitBytes: number; readonly heldBytes?: number }) {
  const stage = { passPeriod: () => {}, makeRoom: () => {}, told: [] as string[] }
  const blobs: Blobs = {
    begin({ onRoom }) {
      stage.makeRoom = onRoom
      return { waitingBytes: 0, write: () => false, finish() {}, drop() {} }
    },
    ensureReplicated: () => assert.fail(),
    abandon() {},
    read: () => assert.fail(),
  }
  const clock = {
    setTimer(_delayMs: number, run: () => void) {
      stage.passPeriod = run
      return { cancel() {} }
    },
  }
  const held = { bytes: given.heldBytes ?? 0 }
  const out = { pause() {}, resume() {} }
  const upload = createBodyReceiver(
    { clock, held, out, blobs, ...given, excess: tooLarge(given.limitBytes) },
    (onContent) => ({
      push(bytes) {
        onContent(bytes)
        return ok()
      },
      end: () => assert.fail(),
    }),
    (result) => void stage.told.push(result.ok ? 'taken' : result.error.code),
  )
  upload.begin()
  return { stage, upload, held }
}

test('the minimum rate is not enforced while the server pauses the client, or just after', () => {
  const { stage, upload } = begin({ inlineBytes: 0, limitBytes: 1_000_000 })
  upload.onBody(new Uint8Array(100_000))
  stage.passPeriod()
  stage.makeRoom()
  stage.passPeriod()
  assert.deepEqual(stage.told, [])
  stage.passPeriod()
  assert.deepEqual(stage.told, ['RequestTimeout'])
})

test('a bad body is rejected exactly once and releases its memory', () => {
  for (const [limitBytes, heldBytes, code] of [
    [10, 0, 'EntityTooLarge'],
    [1000, 67_108_864, 'SlowDown'],
    [10, 67_108_865, 'EntityTooLarge'],
  ] as const) {
    const { stage, upload, held } = begin({ inlineBytes: 1000, limitBytes, heldBytes })
    for (let i = 0; i < 3; i++) upload.onBody(new Uint8Array(100))
    upload.onBodyEnd()
    assert.deepEqual([stage.told, held.bytes], [[code], heldBytes])
  }
})
