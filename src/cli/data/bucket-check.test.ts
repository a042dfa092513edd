/** Tests the output of `skein bucket verify`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BucketCheck } from '../../client/index.ts'
import { describeCheck, describeScope } from './bucket-check.ts'

const nameOf = (id: bigint): string => `S${id}`
const server = { memberId: 1n, isAway: false, parts: 9, bytes: 900, late: 0, unchecked: 0, isFull: false }
const whole: BucketCheck = {
  files: [],
  hasMore: false,
  servers: [server],
  nameCopies: 3,
  nameCopiesLeft: 3,
  missing: 0,
}
const file = { bucket: 'photos', key: 'cat.raw', sizeBytes: 2048, lostBytes: 0 }

const describeResult = (check: Partial<BucketCheck>, without: readonly bigint[] = []): string =>
  describeCheck({ ...whole, ...check }, without, nameOf).join('\n')

test('one sentence says whether every object is fully replicated', () => {
  assert.equal(describeResult({}), 'Every object is fully replicated.')
  const servers = [
    { ...server, isAway: true },
    { ...server, memberId: 2n, late: 4 },
  ]
  assert.equal(
    describeResult({ servers }),
    'Every object can be read, but some are under-replicated: S1 is away and 4 replicas are being rebuilt on S2.',
  )
  assert.equal(
    describeResult({ files: [{ ...file, lostBytes: 1024 }] }),
    'One object cannot be read completely:\n  photos/cat.raw  1 KiB of 2 KiB lost',
  )
})

test('replicas that are not being repaired are reported with reason and fix', () => {
  const full = { ...server, memberId: 2n, late: 4, isFull: true }
  assert.equal(
    describeResult({ servers: [server, full], missing: 2 }),
    'Every object can be read, but some are under-replicated: 6 replicas are missing because the disk of S2 takes no more objects (free space there, or add a server).',
  )
  assert.equal(describeResult({ servers: [server, { ...full, late: 0 }] }), 'Every object is fully replicated.')
})

test('control characters in object keys are escaped', () => {
  const key = 'a\n\u{1b}[2Jb\u{202e}c\u{9b}'
  assert.match(describeResult({ files: [{ ...file, key }] }), /photos\/a\\n\\u001b\[2Jb\\u202ec\\u009b {2}2 KiB$/)
})

test('--without reports the object data and metadata that would be lost', () => {
  assert.equal(describeResult({}, [1n]), 'Without S1 no object would be lost.')
  assert.equal(
    describeResult({ files: [file], hasMore: true }, [1n, 2n]),
    'Without S1 and S2 the content of more than 1 objects would be lost:\n  photos/cat.raw  2 KiB\n  and more',
  )
  const starting = { ...server, memberId: 3n, unchecked: 4 }
  assert.match(
    describeResult({ files: [file], servers: [server, starting] }, [1n]),
    /^Without S1 the content of one object may be lost, as S3 did not check all objects yet:\n/,
  )
  assert.match(describeResult({ nameCopiesLeft: 1 }, [1n, 2n]), /^Without S1 and S2 no object could be read/)
  assert.match(describeResult({ nameCopiesLeft: 0 }, [1n, 2n, 3n]), /^Without S1, S2 and S3 every object would be lost/)
  // A server that is down may never return.
  const away = { ...server, memberId: 2n, isAway: true }
  assert.equal(
    describeResult({ servers: [server, away], nameCopiesLeft: 1 }, [1n]),
    'Without S1 no object could be read, because a quorum of the metadata replicas is there or away with S2.',
  )
  assert.match(
    describeResult({ servers: [away], nameCopiesLeft: 0 }, [1n, 3n]),
    /^Without S1 and S3 no object could be read/,
  )
})

test('only the replicas that a server has compared count as compared', () => {
  const servers = [server, { ...server, unchecked: 4 }, { ...server, isAway: true }]
  assert.match(describeScope({ ...whole, servers }), /: 14 blob replicas on 2 of 3 servers\./)
})
