import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, groupId, memberId, spaceId, utf8 } from '../../../platform/base/index.ts'
import { encodeCommand, type Command, type PeerFrame } from '../../../protocol/wire/index.ts'
import { PUT_REQUEST, PUT_DEFAULTS } from '../../../protocol/etcd/index.ts'
import { checkCommand } from './command-check.ts'

const [SENDER, OTHER] = [memberId(2n), memberId(3n)]
const SPACE = spaceId(1)
const PUT = PUT_REQUEST.encode({ ...PUT_DEFAULTS, key: utf8('k'), value: utf8('v') })
const COMMAND: Command = {
  kind: 'put',
  space: SPACE,
  server: SENDER,
  incarnation: 3n,
  sequence: 7,
  completedBelow: 5,
  session: undefined,
  body: PUT,
}

function check(change: Partial<Command>, bytes?: Uint8Array): string {
  const frame: Extract<PeerFrame, { type: 'proposal' }> = {
    type: 'proposal',
    group: groupId(1),
    server: SENDER,
    incarnation: 3n,
    sequence: 7,
    command: bytes ?? encodeCommand({ ...COMMAND, ...change }),
  }
  return checkCommand(frame, SENDER, SPACE)?.code ?? 'sound'
}

test('a member may propose what all replicas can apply, and only as itself', () => {
  assert.equal(check({}), 'sound')
  assert.equal(check({ server: OTHER }), 'protocol-error')
  assert.equal(check({ incarnation: 4n }), 'protocol-error')
  assert.equal(check({ sequence: 8 }), 'protocol-error')
  assert.equal(check({ space: spaceId(2) }), 'protocol-error')
  assert.notEqual(check({ body: utf8('no protobuf at all') }), 'sound')
  assert.equal(check({}, EMPTY), 'protocol-error')
  assert.equal(check({}, encodeCommand(COMMAND).subarray(0, 20)), 'protocol-error')
})
