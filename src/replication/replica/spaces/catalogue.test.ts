/** The catalogue of spaces: which changes it accepts or rejects, and its contents after a restart. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  groupId,
  LEVELS,
  logIndex,
  type MemberId,
  memberId,
  type Result,
  spaceId,
  utf8,
} from '../../../platform/base/index.ts'
import type { Engine } from '../../../storage/engine/index.ts'
import type { SpaceChange, SpaceReplica, SpacePermission, UserRecord } from '../../../protocol/wire/index.ts'
import { decodeSpaceChange, decodeSpaceRecord, encodeSpaceChange } from '../../../protocol/wire/index.ts'
import { openCatalogue, type Catalogue, type HomeUsers } from './catalogue.ts'
import { openMemory } from '../../../storage/engine/memory.testkit.ts'

const HOME = spaceId(1)
const NO_USERS = { user: () => undefined, rootPasswordHash: () => undefined }

/** Returns the number of the created or deleted space, or the error code. */
function change(
  engine: Engine,
  catalogue: Catalogue,
  wanted: SpaceChange,
  users: HomeUsers = NO_USERS,
): number | string {
  const decoded = decodeSpaceChange(encodeSpaceChange(wanted))
  assert.ok(decoded.ok)
  assert.deepEqual(decoded.value, wanted)
  let result: Result<Uint8Array> | undefined
  engine.applyBatch(groupId(1), logIndex(1), (writer) => (result = catalogue.apply(wanted, writer, users)))
  assert.ok(result)
  if (!result.ok) return result.error.code
  const record = decodeSpaceRecord(result.value)
  assert.ok(record.ok)
  return record.value.number
}

const create = (name: string): Extract<SpaceChange, { type: 'create' }> => {
  const copies = [1n, 2n, 3n].map(
    (id) => ({ id: memberId(id + 70n), server: memberId(id), state: 'stays', reason: 'created' }) as const,
  )
  return { type: 'create', name, wanted: 3, copies }
}

const remove = (name: string, number: number): SpaceChange => ({ type: 'delete', name, number: groupId(number) })

test('a late deletion does not affect a space re-created under the same name', () => {
  const engine = openMemory()
  const catalogue = openCatalogue(engine, HOME)
  assert.equal(change(engine, catalogue, create('orders')), 2)
  assert.equal(change(engine, catalogue, remove('orders', 2)), 2)
  assert.equal(change(engine, catalogue, create('orders')), 3)
  assert.equal(change(engine, catalogue, remove('orders', 2)), 'space-unknown')
  assert.deepEqual(
    catalogue.spaces.map(({ number }) => number),
    [3],
  )
})

test('a space that is deleted and made again has another number, also after a restart', () => {
  const engine = openMemory()
  let catalogue = openCatalogue(engine, HOME)
  assert.equal(change(engine, catalogue, create('orders')), 2)
  assert.equal(change(engine, catalogue, create('carts')), 3)
  assert.equal(change(engine, catalogue, remove('carts', 3)), 3)
  assert.equal(change(engine, catalogue, remove('carts', 0)), 'space-unknown')
  const before = catalogue.spaces
  catalogue = openCatalogue(engine, HOME)
  assert.deepEqual(catalogue.spaces, before)
  assert.equal(change(engine, catalogue, create('carts')), 4)
  assert.deepEqual(
    catalogue.spaces.map(({ name, number }) => `${name} ${number}`),
    ['orders 2', 'carts 4'],
  )
})

test('a tombstone holds the name until its own generation is fenced', () => {
  const engine = openMemory()
  const catalogue = openCatalogue(engine, HOME)
  const outcomes: string[] = []
  const fenced = (number: number): SpaceChange => ({ type: 'fenced', name: 'orders', number: groupId(number) })
  const strong = create('orders')
  const shard = { start: utf8(''), end: utf8(''), wanted: 3, copies: strong.copies }
  const creations: SpaceChange[] = [
    strong,
    { ...strong, type: 'reserve' },
    { type: 'createWide', name: 'orders', parts: [shard] },
  ]
  const changes = [strong, remove('orders', 2), fenced(2), strong, remove('orders', 3), fenced(2), ...creations]
  // In one batch, each change must see the uncommitted writes of the others.
  engine.applyBatch(groupId(1), logIndex(1), (writer) => {
    for (const one of changes) {
      const result = catalogue.apply(one, writer, NO_USERS, LEVELS.tombstones)
      outcomes.push(result.ok ? 'ok' : result.error.code)
    }
  })
  assert.equal(outcomes.join(' '), 'ok ok ok ok ok ok space-exists space-exists space-exists')
  assert.deepEqual(openCatalogue(engine, HOME).tombstoneOf('orders'), { number: 3, servers: [1n, 2n, 3n] })
})

test('at every older level a deletion frees the name at once, as it does on older servers', () => {
  const engine = openMemory()
  const catalogue = openCatalogue(engine, HOME)
  engine.applyBatch(groupId(1), logIndex(1), (writer) => {
    for (let level = 0; level < LEVELS.tombstones; level++) {
      for (const one of [create('orders'), remove('orders', level + 2)])
        assert.ok(catalogue.apply(one, writer, NO_USERS, level).ok)
      assert.equal(catalogue.tombstoneOf('orders'), undefined, `level ${level}`)
    }
  })
})

test('a duplicate name is rejected without effect', () => {
  const engine = openMemory()
  const catalogue = openCatalogue(engine, HOME)
  change(engine, catalogue, create('orders'))
  const before = catalogue.spaces
  assert.equal(change(engine, catalogue, create('orders')), 'space-exists')
  assert.equal(change(engine, catalogue, create('default')), 'space-exists')
  assert.equal(catalogue.spaces, before)
})

test('a placement change is accepted only as a valid transition from the current one', () => {
  const engine = openMemory()
  let catalogue = openCatalogue(engine, HOME)
  change(engine, catalogue, create('orders'))
  const [first] = catalogue.spaces
  assert.ok(first)
  const { number, version, copies } = first
  const place = (from: number, changed: readonly SpaceReplica[]): number | string =>
    change(engine, catalogue, { type: 'place', number, version: from, wanted: 3, copies: changed })
  const [one, ...others] = copies
  assert.ok(one)
  const leaving = { ...one, state: 'leaving', reason: 'away' } as const
  const joining = { id: memberId(80n), server: memberId(9n), state: 'joining', reason: 'away' } as const
  assert.equal(place(version, others), 'config-change-refused', 'a copy that stays does not vanish')
  assert.equal(place(version, [leaving, ...others, joining]), number)
  assert.equal(place(version, [leaving, ...others, joining]), 'config-change-refused', 'another placement came first')
  assert.equal(place(version + 1, copies), 'config-change-refused', 'a copy that leaves does not stay again')
  assert.equal(place(version + 1, [...others, joining]), number)
  const before = catalogue.spaces
  catalogue = openCatalogue(engine, HOME)
  assert.deepEqual(catalogue.spaces, before)
})

test('the preferred leader zone survives a restart until cleared, and does not disturb placement', () => {
  const engine = openMemory()
  let catalogue = openCatalogue(engine, HOME)
  change(engine, catalogue, create('orders'))
  const [first] = catalogue.spaces
  assert.ok(first)
  const { number, version, wanted, copies } = first
  assert.equal(change(engine, catalogue, { type: 'lead', number, zone: 'eu-1a' }), number)
  assert.equal(change(engine, catalogue, { type: 'place', number, version, wanted, copies }), number)
  catalogue = openCatalogue(engine, HOME)
  assert.equal(catalogue.spaces[0]?.leadZone, 'eu-1a')
  assert.equal(change(engine, catalogue, { type: 'lead', number, zone: '' }), number)
  assert.deepEqual(openCatalogue(engine, HOME).spaces, [{ ...first, version: version + 1 }])
  assert.equal(change(engine, catalogue, { type: 'lead', number: groupId(9), zone: 'eu-1a' }), 'space-unknown')
})

test('a preferred leader must have a replica, and is dropped when that replica leaves', () => {
  const engine = openMemory()
  const catalogue = openCatalogue(engine, HOME)
  const number = groupId(2)
  const { copies } = create('orders')
  const stored = (): MemberId | undefined => openCatalogue(engine, HOME).spaces[0]?.preferredLeader
  const prefer = (server: bigint) => change(engine, catalogue, { type: 'prefer', number, server: memberId(server) })
  const leave = (version: number) => {
    const next = copies.map(({ id, server, reason }, i): SpaceReplica => ({
      id,
      server,
      reason,
      state: i < version ? 'leaving' : 'stays',
    }))
    return change(engine, catalogue, { type: 'place', number, version, wanted: 3, copies: next })
  }
  assert.equal(prefer(2n), 'space-unknown')
  change(engine, catalogue, create('orders'))
  assert.deepEqual([prefer(4n), stored()], ['config-change-refused', undefined])
  assert.deepEqual([prefer(2n), leave(1), stored()], [number, number, 2n])
  assert.deepEqual([leave(2), stored(), prefer(2n)], [number, undefined, 'config-change-refused'])
})

test('drained servers survive a restart until the drain is cancelled', () => {
  const engine = openMemory()
  const drain = (server: bigint, isDrained: boolean): readonly MemberId[] => {
    const wanted = { type: 'drain', server: memberId(server), isDrained } as const
    engine.applyBatch(groupId(1), logIndex(1), (writer) => {
      assert.ok(openCatalogue(engine, HOME).apply(wanted, writer, NO_USERS).ok)
    })
    return [...openCatalogue(engine, HOME).drained]
  }
  assert.deepEqual(drain(3n, true), [3n])
  assert.deepEqual(drain(4n, true), [3n, 4n])
  assert.deepEqual(drain(3n, false), [4n])
})

test('names are DNS labels', () => {
  const isTaken = (name: string): boolean => decodeSpaceChange(encodeSpaceChange(create(name))).ok
  for (const name of ['a', '7', 'orders-2', 'x'.repeat(63)]) assert.ok(isTaken(name), name)
  for (const name of ['', '-a', 'a-', 'Orders', 'a.b', 'a_b', 'ä', 'x'.repeat(64)]) assert.ok(!isTaken(name), name)
})

test('permissions on an available space survive a restart until the space or user is deleted', () => {
  const engine = openMemory()
  let catalogue = openCatalogue(engine, HOME)
  const users = { ...NO_USERS, user: (name: string) => (name === 'eve' ? undefined : userRecord(name)) }
  const allow = (number: number, user: string, right: SpacePermission | undefined): number | string =>
    change(engine, catalogue, { type: 'allow', number: groupId(number), user, right }, users)
  const found = (number: number): string =>
    Array.from(catalogue.permissionsIn(groupId(number)), ([name, right]) => `${name} ${right}`).join(', ')
  change(engine, catalogue, create('orders'))
  change(engine, catalogue, { ...create('carts'), kind: 'available' })
  change(engine, catalogue, { ...create('likes'), kind: 'available' })
  assert.equal(allow(2, 'ann', 'read'), 'space-kind')
  assert.equal(allow(9, 'ann', 'read'), 'space-unknown')
  assert.equal(allow(3, 'eve', 'read'), 'invalid-request')
  assert.equal(allow(3, 'ann', undefined), 'invalid-request', 'nothing is taken back, and the caller must hear that')
  const before = catalogue.spaces
  for (const number of [3, 4])
    for (const user of ['ann', 'änne', 'bob']) assert.equal(allow(number, user, 'read'), number)
  assert.notEqual(catalogue.spaces, before, 'whoever follows the spaces hears of it')
  assert.equal(allow(3, 'ann', 'readwrite'), 3)
  assert.equal(allow(3, 'bob', undefined), 3)

  catalogue = openCatalogue(engine, HOME)
  assert.equal(found(3), 'ann readwrite, änne read')
  engine.applyBatch(groupId(1), logIndex(1), (writer) => catalogue.forgetUser('ann', writer))
  change(engine, catalogue, remove('carts', 3))
  for (const state of [catalogue, openCatalogue(engine, HOME)]) {
    catalogue = state
    assert.deepEqual([found(2), found(3), found(4)], ['', '', 'bob read, änne read'])
  }
})

test('a user’s number survives a restart and is never reused', () => {
  const engine = openMemory()
  let catalogue = openCatalogue(engine, HOME)
  const users = { ...NO_USERS, user: (name: string) => (name === 'eve' ? undefined : userRecord(name)) }
  const number = (user: string): number | undefined => {
    const bytes = encodeSpaceChange({ type: 'numberUser', user })
    assert.deepEqual(decodeSpaceChange(bytes), { ok: true, value: { type: 'numberUser', user } })
    engine.applyBatch(groupId(1), logIndex(1), (writer) => {
      assert.equal(catalogue.apply({ type: 'numberUser', user }, writer, users).ok, user !== 'eve')
    })
    return catalogue.userNumbers.of(user)
  }
  assert.deepEqual(['ann', 'änne', 'ann', 'eve'].map(number), [1, 2, 1, undefined])
  engine.applyBatch(groupId(1), logIndex(1), (writer) => catalogue.forgetUser('änne', writer))
  for (const next of [3, 4]) {
    catalogue = openCatalogue(engine, HOME)
    const { userNumbers } = catalogue
    assert.deepEqual([userNumbers.nameOf(1), userNumbers.nameOf(2), userNumbers.last], ['ann', undefined, next - 1])
    assert.equal(number(next === 3 ? 'änne' : 'bob'), next)
  }
})

const userRecord = (name: string): UserRecord => ({ name, passwordHash: '', passwordRevision: 1, roles: [] })

test('at most eight shards are split at once', () => {
  const engine = openMemory()
  const catalogue = openCatalogue(engine, HOME)
  const { copies } = create('users')
  const bounds = Array.from({ length: 9 }, (_, n) => [n === 0 ? '' : `${n}0/`, n === 8 ? '' : `${n + 1}0/`])
  const parts = bounds.map(([start = '', end = '']) => ({ start: utf8(start), end: utf8(end), wanted: 3, copies }))
  assert.equal(change(engine, catalogue, { type: 'createWide', name: 'users', parts }), 2)
  const cut = (part: number): number | string =>
    change(engine, catalogue, {
      type: 'cut',
      number: groupId(2 + part),
      version: 1,
      at: utf8(`${part}5/`),
      wanted: 3,
      copies,
    })
  for (let part = 0; part < 8; part++) assert.equal(cut(part), 11 + part)
  assert.equal(cut(8), 'config-change-refused')
  change(engine, catalogue, { type: 'settle', number: groupId(11), isOpen: true })
  assert.equal(cut(8), 19)
})
