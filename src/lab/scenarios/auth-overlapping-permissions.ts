/**
 * Authorization check for adjacent, nested and overlapping key range permissions, granted and revoked in turn. After
 * each acknowledged change, every server must allow exactly their union. A write-only user must not learn previous
 * values through `prevKv`.
 */
import { utf8 } from '../../platform/base/index.ts'
import type { Client, PermissionType } from '../../client/index.ts'
import type { OperationContext } from './scenario-template.ts'
import { callerAt, drawServer, outcomeOf, processOf, type AuthState, TEAM } from './auth-fixtures.ts'

/** Number of distinct keys, each ending in one digit. The permissions' key ranges start and end at these keys. */
const PLACES = 8
const CHANGES = 5
const CALLS = 3
/** Random draws per permission change, out of the 30 per operation. */
const DRAWS = 3
const PASSWORD = 'of many rights'
const RIGHTS: readonly PermissionType[] = ['read', 'write', 'readwrite', 'readwrite']

type Range = { readonly from: number; readonly to: number }
type Given = Range & { readonly right: PermissionType }
type NamedKeys = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }
type RightCall = {
  readonly what: string
  readonly needs: readonly ('read' | 'write')[]
  readonly call: (client: Client, keys: NamedKeys) => Promise<unknown>
}

const ATTEMPTS: readonly RightCall[] = [
  { what: 'read', needs: ['read'], call: async (client, keys) => client.range(keys) },
  { what: 'delete', needs: ['write'], call: async (client, keys) => client.deleteRange(keys) },
  {
    what: 'delete and see',
    needs: ['read', 'write'],
    call: async (client, keys) => client.deleteRange({ ...keys, prevKv: true }),
  },
]

export async function useOverlappingPermissions(
  turn: OperationContext,
  { stage, problems, refused }: AuthState,
): Promise<void> {
  const { client, id } = turn
  const space = turn.fraction(1) < 0.5 ? TEAM : undefined
  const { users } = space === undefined ? client : client.space(space)
  const name = `many-${id}`
  const keysOf = ({ from, to }: Range): NamedKeys => ({ key: utf8(`${name}/${from}`), rangeEnd: utf8(`${name}/${to}`) })
  await users.add(name, PASSWORD)
  await users.roles.add(name)
  await users.grant(name, name)
  const token = await users.login(name, PASSWORD)
  const given: Given[] = []
  for (let change = 0; change < CHANGES; change++) {
    const draw = rangesOf(turn, change)
    const former = given[draw.integer(given.length * 3)]
    if (former !== undefined) {
      await users.roles.disallow(name, keysOf(former))
      given.splice(given.indexOf(former), 1)
    } else {
      const range = draw.range()
      const right = RIGHTS[draw.integer(RIGHTS.length)] as PermissionType
      await users.roles.allow(name, right, keysOf(range))
      // A permission on exactly the same range replaces the previous one.
      const same = given.findIndex(({ from, to }) => from === range.from && to === range.to)
      given.splice(same === -1 ? given.length : same, 1, { ...range, right })
    }
    const server = drawServer(stage, turn, 2 + change)
    const caller = callerAt(stage, processOf(turn), server, { token, ...(space && { space }) })
    for (let i = 0; i < CALLS; i++) {
      const range = draw.range()
      const { what, needs, call } = ATTEMPTS[draw.integer(ATTEMPTS.length)] as RightCall
      const isAllowed = needs.every((need) => covers(given, need, range))
      const outcome = await outcomeOf(call(caller, keysOf(range)))
      if (outcome === 'refused') refused.joined++
      if (outcome === 'open' || (outcome === 'done') === isAllowed) continue
      const described = given.map(({ right, from, to }) => `${right} ${from} to ${to}`).join(', ')
      const does = isAllowed ? 'does not let' : 'lets'
      problems.push(
        `overlapping-permissions: ${server.name} ${does} a user ${what} ${range.from} to ${range.to}, whose permissions are ${described}`,
      )
    }
    caller.close()
  }
}

/** Whether the union of the permissions grants `need` on the whole range. */
function covers(given: readonly Given[], need: 'read' | 'write', { from, to }: Range): boolean {
  for (let place = from; place < to; place++)
    if (!given.some((one) => one.from <= place && place < one.to && (one.right === need || one.right === 'readwrite')))
      return false
  return true
}

/** Random source for one change and its calls. Draws are scarce, so each yields several small integers. */
function rangesOf(turn: OperationContext, change: number): { integer(below: number): number; range(): Range } {
  let left = Math.floor(turn.fraction(10 + change * DRAWS) * 2 ** 52)
  let more = 1
  const integer = (below: number): number => {
    if (below === 0) return 0
    if (left < 4_096 && more < DRAWS) left = Math.floor(turn.fraction(10 + change * DRAWS + more++) * 2 ** 52)
    const drawn = left % below
    left = Math.floor(left / below)
    return drawn
  }
  const range = (): Range => {
    const from = integer(PLACES)
    return { from, to: from + 1 + integer(PLACES - from) }
  }
  return { integer, range }
}
