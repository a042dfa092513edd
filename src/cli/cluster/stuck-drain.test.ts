import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client, SpaceInfo } from '../../client/index.ts'
import { OBJECT_METADATA_SPACE } from '../../protocol/wire/index.ts'
import { explainStall } from './stuck-drain.ts'

const spaceOf = (name: string): SpaceInfo =>
  ({
    name,
    leader: 1n,
    replicas: [1n, 2n].map((memberId) => ({ memberId, name: `S${memberId}` })),
  }) as unknown as SpaceInfo

test('a stalled drain reports that objects wait for disk capacity', async () => {
  const spaces = ['default', OBJECT_METADATA_SPACE].map(spaceOf)
  const reason = async (isFull: boolean, left: readonly SpaceInfo[]): Promise<string> => {
    const check = async () => ({ servers: [{ memberId: 2n, isFull }] })
    return explainStall({ buckets: { check } } as unknown as Client, 'S1', { spaces, left })
  }
  const files = spaces.slice(1)
  assert.match(
    await reason(true, files),
    /^Nothing has left S1 for a while: the disk of S2 takes no more objects \(free/,
  )
  // The disk may have free space, but not enough for the remaining objects.
  assert.match(
    await reason(false, files),
    /objects are still being copied, or no other server has free space for them\.$/,
  )
  assert.match(await reason(false, [spaceOf('orders')]), /see \S*skein doctor\.$/)
})

test('a stalled drain names a space without a leader', async () => {
  const left = [{ ...spaceOf('orders'), leader: undefined }] as unknown as readonly SpaceInfo[]
  assert.match(await explainStall({} as Client, 'S1', { spaces: left, left }), /orders has no leader/)
})
