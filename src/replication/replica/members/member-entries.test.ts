/** Changes of data servers, validated in the state at their place in the log. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, LEVELS, memberId, spaceId, type MemberId } from '../../../platform/base/index.ts'
import type { EngineWriter } from '../../../storage/engine/index.ts'
import { NO_SCALING, OBJECT_METADATA_SPACE, type MemberChange, type SpaceRecord } from '../../../protocol/wire/index.ts'
import { checkMemberEntry } from './member-entries.ts'
import { MAX_SERVERS } from './member-rules.ts'
import { createMembers, memberWithId } from './members.ts'

const NO_WRITER = { put() {}, remove() {} } as unknown as EngineWriter
const id = (n: number): MemberId => memberId(BigInt(n))
const [HOME, DATA] = [id(1), id(2)]

const join = (n: number, name = `S${n}`): MemberChange => ({
  type: 'join',
  id: id(n),
  name,
  peerUrls: [`http://S${n}:1`],
  voters: 1,
})

function open(level = LEVELS.dataServers) {
  const members = createMembers(spaceId(1))
  const config = { voters: [HOME], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false, level }
  members.apply({ type: 'bootstrap', members: [{ id: HOME, name: 'S1' }] }, config, NO_WRITER)
  const catalogue = {
    spaces: [] as readonly SpaceRecord[],
    drained: new Set<MemberId>(),
    scaling: { current: NO_SCALING },
  }
  const apply = (change: MemberChange): string => {
    const rejection = checkMemberEntry(change, { members, catalogue })
    if (rejection === undefined) members.applyEntry(change, NO_WRITER)
    return rejection?.message ?? 'ok'
  }
  return { members, config, catalogue, apply }
}

test('of joins that race, the first gets the name, the address and the last place', () => {
  const { members, apply } = open()
  assert.equal(apply(join(2)), 'ok')
  const first = memberWithId(members.membership, DATA)
  assert.match(apply(join(3, 'S2')), /has a member S2 already/)
  assert.match(apply({ ...join(2), id: id(3) } as MemberChange), /is the address of member 2/)
  for (let n = 3; n <= MAX_SERVERS; n++) assert.equal(apply(join(n)), 'ok')
  assert.match(apply(join(MAX_SERVERS + 1)), /which is the limit/)
  assert.equal(members.membership.members.length, MAX_SERVERS)
  assert.equal(memberWithId(members.membership, DATA), first, 'an unchanged member keeps its view')
})

test('below the feature level an ordinary entry changes no member', () => {
  assert.match(open(LEVELS.dataServers - 1).apply(join(2)), /was already applied/)
})

test('a removal fails if the server is open, has a replica or has become a home server', () => {
  const { members, config, catalogue, apply } = open()
  const remove = (server: MemberId): string => apply({ type: 'remove', id: server })
  for (const n of [2, 3]) apply(join(n))
  assert.match(remove(DATA), /no longer drained/)
  catalogue.drained.add(DATA).add(id(3))
  const copies = [{ id: id(9), server: DATA, state: 'leaving', reason: 'drained' }] as const
  catalogue.spaces = [{ number: groupId(2), name: 'a', wanted: 1, version: 1, copies, founders: [] }]
  assert.match(remove(DATA), /has replicas/)
  members.apply({ type: 'enlist', id: id(3) }, { ...config, learners: [id(3)] }, NO_WRITER)
  assert.match(remove(id(3)), /has just become a home server/)
  catalogue.spaces = []
  assert.equal(remove(DATA), 'ok')
  assert.deepEqual([...members.membership.removed], [DATA])
  assert.match(apply(join(2)), /a current or removed member has that id/)
})

test('an earlier incarnation and another instance cannot change a record', () => {
  const { members, apply } = open()
  apply(join(2))
  const advertise = (incarnation: bigint, zone: string, instance = new Uint8Array(16)): string => {
    const published = { id: DATA, name: 'S2', peerUrls: [], clientUrls: [], instance }
    return apply({ type: 'advertise', ...published, incarnation, zone, machine: '', level: 24 })
  }
  assert.equal(advertise(2n, 'new'), 'ok')
  assert.match(advertise(1n, 'old'), /has restarted/)
  assert.match(advertise(3n, 'other', new Uint8Array(16).fill(1)), /another instance id/)
  assert.equal(memberWithId(members.membership, DATA)?.zone, 'new')
})

test('with objects, a removal needs the note that this closing has left the server empty', () => {
  const { members, catalogue, apply } = open()
  apply(join(2))
  catalogue.drained.add(DATA)
  catalogue.spaces = [
    { number: groupId(2), name: OBJECT_METADATA_SPACE, wanted: 1, version: 1, copies: [], founders: [] },
  ]
  const note = (reopenings: number): string => apply({ type: 'emptied', id: DATA, reopenings })
  assert.equal(note(0), 'ok')
  members.reopen(DATA, NO_WRITER)
  assert.match(note(0), /may have received blobs/)
  assert.match(apply({ type: 'remove', id: DATA }), /may hold objects/)
  assert.deepEqual([note(1), apply({ type: 'remove', id: DATA })], ['ok', 'ok'])
})
