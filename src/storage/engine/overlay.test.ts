import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type GroupId, type LogIndex, text, utf8 } from '../../platform/base/index.ts'
import { Overlay } from './overlay.ts'

/** Applies writes such as `a=1`, and deletions such as `a`. A `|` fills the segment. Returns each segment's writes. */
function committed(writes: string): readonly string[] {
  const overlay = new Overlay()
  for (const write of writes.split(' ')) {
    const [key = '', value] = write.split('=')
    if (key === '|') overlay.commit(utf8(key), new Uint8Array(2 ** 20))
    else overlay.write(utf8(key), value === undefined ? undefined : utf8(value))
    overlay.endBatch(1 as GroupId, 1 as LogIndex)
  }
  return overlay.segments.map(({ keys, values }) =>
    keys
      .flatMap((key, i) => (key instanceof Uint8Array && text(key) !== '|' ? [{ key, value: values[i] }] : []))
      .map(({ key, value }) => (value === undefined ? text(key) : `${text(key)}=${text(value)}`))
      .join(' '),
  )
}

test('a commit has only the last put of each key', () => {
  assert.deepEqual(committed('a=1 b=1 c=1 a=2 c a=3'), ['b=1 c a=3'])
})

test('a deletion before a put is committed', () => {
  assert.deepEqual(committed('a=1 a a=2 a=3'), ['a a=3'])
})

test('a write replaces none of another commit', () => {
  assert.deepEqual(committed('a=1 b=1 | c=1 d=1 b=2 a=2 a=3'), ['a=1 b=1', 'c=1 d=1 b=2 a=3'])
})
