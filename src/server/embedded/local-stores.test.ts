import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compareBytes, EMPTY, spaceId, utf8 } from '../../platform/base/index.ts'
import { nodeSharedMemory as memory } from '../../platform/world/node/index.ts'
import { RANGE_DEFAULTS, RANGE_REQUEST, RANGE_RESPONSE } from '../../protocol/etcd/index.ts'
import { PUBLISHED } from '../../replication/replica/index.ts'
import type { ReadOnlyStore } from '../../storage/engine/index.ts'
import { Shares } from '../../storage/engine/sharing.ts'
import { sharedKeysOf, spaceInterval } from '../../storage/mvcc/index.ts'
import { newestKey } from '../../storage/mvcc/key-layout.ts'
import { encodeStored } from '../../storage/mvcc/version-encoding.ts'
import { LocalStores } from './local-stores.ts'

const space = spaceId(0)

const versionsOf = (count: number) =>
  Array.from({ length: count }, (_, n) => {
    const kv = { key: utf8(`${10_000 + n}`), value: EMPTY, createRevision: 1, modRevision: 1, version: 1, lease: 0n }
    return { key: newestKey(space, kv.key), value: encodeStored(kv, 0) }
  })

test('nothing that a read has learned is kept if the read spans two epochs', () => {
  const shares = new Shares()
  const describe = (numbers: Float64Array) => {
    numbers[PUBLISHED.revision] = 1
    numbers[PUBLISHED.ownedUntilMs] = Infinity
    return true
  }
  const part = { interval: spaceInterval(space), has: sharedKeysOf(space), describe, onEnd: () => undefined }
  const share = shares.open(part, { memory, path: '', slot: 0 }, { hasFrozen: false, hasFresh: false })
  let [stored, onRead] = [versionsOf(1_200), () => shares.onDropped()]
  const read: ReadOnlyStore['read'] = (_slot, from, { exclusive, limit }) => {
    onRead()
    return stored.filter(({ key }) => compareBytes(key, from) >= Number(exclusive)).slice(0, limit)
  }
  const openStore = () => ({ read, release: () => undefined }) as unknown as ReadOnlyStore
  const grant = { location: share?.location, space, readCount: new Int32Array(memory.allocate(4)), readable: [] }
  const header = { clusterId: 1n, memberId: 1n }
  const store = new LocalStores({ memory, openStore, isRunning: () => true }).open(
    { ...grant, ...header } as never,
    Date.now,
  )
  const request = RANGE_REQUEST.encode({ ...RANGE_DEFAULTS, key: utf8('1'), rangeEnd: utf8('2'), limit: 1 })
  const count = () => {
    store.refresh()
    const bytes = store.prepare('/etcdserverpb.KV/Range', request)?.run()
    const response = bytes && RANGE_RESPONSE.decode(bytes)
    return response?.ok === true ? response.value.count : undefined
  }

  assert.equal(count(), undefined)
  stored = versionsOf(1_100)
  onRead = () => undefined
  assert.equal(count(), 1_100)
})
