/** Tests the parsing of a path into bucket and object key. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import { decodeKey, parseObjectPath } from './request.ts'

test('an object key is the rest of the path, up to 1,024 bytes of UTF-8', () => {
  const read = (path: string): string => {
    const place = parseObjectPath(path)
    return place.ok ? `${place.value.bucket} ${decodeKey(place.value.key)}` : place.error.code
  }
  assert.deepEqual(
    ['/photos', '/photos/', '/photos/2026//a/', '/photos/a%2Fb%20c', '/photos/%C3%A4', '/photos/%FF'].map(read),
    ['photos ', 'photos ', 'photos 2026//a/', 'photos a/b c', 'photos ä', 'InvalidArgument'],
  )
  for (const letter of ['a', 'ä', '🦊']) {
    const longest = letter.repeat(1_024 / utf8(letter).length)
    assert.equal(read(`/b/${encodeURIComponent(longest)}`), `b ${longest}`)
    assert.equal(read(`/b/${encodeURIComponent(longest)}a`), 'KeyTooLongError')
  }
})
