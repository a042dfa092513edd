/** The in-memory engine's checkpoint format, which later versions must keep reading. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32, groupId, logIndex, toHex, utf8 } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { parse, serialise } from './memory-file.ts'
import { OrderedMap } from './ordered-map.ts'

const turns: (() => void)[] = []
const world = { checksum: crc32, endOfTurn: (then) => void turns.push(then) } as World

function fileOf(pairs: readonly (readonly [Uint8Array, Uint8Array])[]): { bytes: Buffer; turns: number } {
  const map = new OrderedMap<Uint8Array>()
  for (const [key, value] of pairs) map.set(key, value)
  const file = { bytes: Buffer.alloc(0), turns: 1 }
  const applied = new Map([[groupId(7), logIndex(2)]])
  serialise(world, { map, applied }, (parts) => (file.bytes = Buffer.concat(parts)))
  for (; turns.length > 0; file.turns++) turns.pop()?.()
  return file
}

function verdictOn(bytes: Uint8Array): string {
  const content = parse(world, bytes, 'file')
  return content.ok ? `${content.value.map.size} pairs` : `${content.error.code}: ${content.error.message}`
}

function summed(bytes: Buffer): Buffer {
  bytes.writeUInt32LE(crc32(bytes.subarray(0, -4)), bytes.length - 4)
  return bytes
}

test('the file has the documented format, and is rejected if any byte is changed or missing', () => {
  const { bytes } = fileOf([[utf8('k'), utf8('vv')]])
  const parts = [
    '534b454d 01000000',
    '01000000 07000000 0000000000000040',
    '000000000000f03f 01000000 02000000 6b 7676',
  ]
  assert.equal(toHex(bytes.subarray(0, -4)), parts.join('').replaceAll(' ', ''))
  assert.deepEqual([verdictOn(bytes), verdictOn(fileOf([]).bytes)], ['1 pairs', '0 pairs'])
  for (let at = 0; at < bytes.length; at++)
    for (const damaged of [bytes.subarray(0, at), bytes.map((byte, i) => (i === at ? byte ^ 1 : byte))])
      assert.match(verdictOn(damaged), /^engine-damaged: file: /)
  assert.match(verdictOn(summed(Buffer.from(bytes).fill(2, 4, 5))), /^data-newer/)
  assert.match(verdictOn(summed(Buffer.from(bytes).fill(0, 0, 1))), /it is not a checkpoint$/)
  assert.match(verdictOn(summed(Buffer.concat([bytes, utf8('more')]))), /its length is wrong$/)
})

test('a large file is serialized 1 MiB per turn, including the highest possible key', () => {
  const value = new Uint8Array(600_000)
  const keys = [...['a', 'b', 'c', 'd'].map((key) => utf8(key)), new Uint8Array(1_978).fill(255)]
  const file = fileOf(keys.map((key) => [key, value]))
  assert.deepEqual([file.turns, verdictOn(file.bytes)], [3, '5 pairs'])
})
