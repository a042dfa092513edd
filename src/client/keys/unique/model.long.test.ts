/** Random trees of transactions over a few records and values, against a plain model of what may be written (QUERY-14). */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import { lower, type Client, type Operation, type Transaction } from '../../index.ts'
import { runScene } from '../../simulated.testkit.ts'
import { withoutConstraints } from './guards.testkit.ts'

type User = { email?: string | null; team?: number; seat?: number; aliases?: string[] }
type Users = ReadonlyMap<string, User>
type Put = {
  readonly type: 'put'
  readonly key: string
  readonly user: User
  readonly how: 'plain' | 'keepTtl' | 'raw'
}
type Txn = {
  readonly type: 'txn'
  readonly exist: readonly string[]
  readonly done: Step[]
  readonly otherwise: Step[]
}
type Write = Put | { readonly type: 'delete' | 'deleteRange'; readonly key: string }
type Step = Write | Txn

const KEYS = ['a', 'b', 'c', 'd', 'e']

const drawUser = (dice: Dice): User => ({
  ...(dice.chance(0.9) && { email: dice.pick('x', 'X', 'y', 'z', 'xy', '', null) }),
  ...(dice.chance(0.3) && { team: dice.between(0, 1), ...(dice.chance(0.7) && { seat: dice.between(0, 1) }) }),
  ...(dice.chance(0.2) && { aliases: dice.list(0, 3, () => dice.pick('p', 'q', 'r', 's')) }),
})

/** No two steps of a branch write one key, which servers refuse. */
function drawBranch(dice: Dice, keys: readonly string[], users: Users, depth: number): Step[] {
  const left = dice.subset(keys, 0.7)
  const steps: Step[] = []
  for (let key = left.pop(); key !== undefined; key = left.pop()) {
    const how = dice.pick('plain', 'plain', 'plain', 'plain', 'keepTtl', 'raw')
    if (depth > 0 && dice.chance(0.3)) steps.push(drawTxn(dice, [key, ...left.splice(0, 1)], users, depth - 1))
    else if (dice.chance(0.3)) steps.push({ type: dice.pick('delete', 'deleteRange'), key })
    else steps.push({ type: 'put', key, how, user: users.get(dice.pick(key, ...KEYS, '', '')) ?? drawUser(dice) })
  }
  return steps
}

const drawTxn = (dice: Dice, keys: readonly string[], users: Users, depth: number): Txn => ({
  type: 'txn',
  exist: dice.subset(KEYS, 0.25),
  done: drawBranch(dice, keys, users, depth),
  otherwise: drawBranch(dice, keys, users, depth),
})

const isMet = ({ exist }: Txn, users: Users): boolean => exist.every((key) => users.has(key))
const stepsRun = (txn: Txn, users: Users): Step[] => (isMet(txn, users) ? txn.done : txn.otherwise)
const writesRun = (txn: Txn, users: Users): Write[] =>
  stepsRun(txn, users).flatMap((step) => (step.type === 'txn' ? writesRun(step, users) : step))

function resultsOf(txn: Txn, users: Users): unknown {
  const resultOf = (step: Step): unknown => {
    if (step.type === 'txn') return resultsOf(step, users)
    return step.type === 'put' ? { previous: undefined } : { deleted: Number(users.has(step.key)), previous: [] }
  }
  return { succeeded: isMet(txn, users), results: stepsRun(txn, users).map(resultOf) }
}

const valuesOf = ({ email, team, seat, aliases = [] }: User = {}): string[] => [
  ...(typeof email === 'string' ? [`email ${email.toLowerCase()}`] : []),
  ...(team !== undefined && seat !== undefined ? [`seat ${team} ${seat}`] : []),
  ...aliases.map((alias) => `alias ${alias}`),
]

/** `either` if the duplicate comes from an unguarded put beside a guarded one that keeps its value. */
function predict(
  before: Users,
  writes: readonly Write[],
  reach: Reach,
  checksAll: boolean,
): { after: Users; verdict: string } {
  const after = new Map(before)
  for (const write of writes) if (write.type === 'put') after.set(write.key, write.user)
  for (const write of writes) if (write.type !== 'put') after.delete(write.key)
  const has = (users: Users, key: string, value: string): boolean => valuesOf(users.get(key)).includes(value)
  let verdict = 'commits'
  for (const { key, user } of writes
    .filter((write) => write.type === 'put')
    .filter(({ how }) => checksAll || how !== 'raw')) {
    for (const value of valuesOf(user)) {
      const others = KEYS.filter((other) => other !== key && has(after, other, value))
      const isNew = !has(before, key, value)
      if (isNew && others.length > 0) return { after, verdict: 'rejects' }
      if (others.some((other) => !has(before, other, value))) verdict = 'either'
      else if (others.length > 0) reach('edit of a duplicate')
      else if (isNew && KEYS.some((other) => has(before, other, value))) reach('released value')
    }
  }
  return { after, verdict }
}

function transactionOf(client: Client, txn: Txn): Transaction<unknown, unknown> {
  const raw = client.with<User>({ prefix: 'u/' })
  const users = raw.with({ unique: [[lower('email')], ['team', 'seat'], ['aliases[]']] })
  const operationOf = (step: Step): Operation<unknown> => {
    if (step.type === 'txn') return transactionOf(client, step).nested()
    if (step.type !== 'put')
      return step.type === 'delete' ? users.op.delete(step.key) : users.op.deleteRange({ prefix: step.key })
    return (step.how === 'raw' ? raw : users).op.put(step.key, step.user, { keepTtl: step.how === 'keepTtl' })
  }
  return client
    .txn()
    .if(...txn.exist.map((key) => users.when(key).exists()))
    .do(...txn.done.map(operationOf))
    .else(...txn.otherwise.map(operationOf))
}

async function checkModel(checksAll: boolean): Promise<void> {
  const cases = {
    word: 'unique/model',
    count: 3,
    reaches: ['rejects', 'commits', 'edit of a duplicate', 'released value'],
  }
  await checkCases(cases, async (dice, reach) =>
    runScene(async ({ clients: [client] }) => {
      // The servers get the constraints over two duplicates.
      const twin = { email: 'x', team: 0, seat: 0, aliases: ['p'] }
      let users: Users = new Map(checksAll ? KEYS.slice(0, 2).map((key) => [key, twin]) : [])
      for (const key of users.keys()) await client.put(`u/${key}`, JSON.stringify(twin))
      const edit = { type: 'put', key: 'a', user: twin, how: 'plain' } as const
      if (checksAll) await transactionOf(client, { type: 'txn', exist: [], done: [edit], otherwise: [] }).commit()
      if (checksAll) predict(users, [edit], reach, checksAll)
      for (let round = 0; round < 250; round++) {
        const txn = drawTxn(dice, KEYS, users, 2)
        const { after, verdict } = predict(users, writesRun(txn, users), reach, checksAll)
        const story = JSON.stringify({ users: [...users], txn })
        reach(verdict)
        try {
          const { succeeded, results } = await transactionOf(client, txn).commit()
          assert.notEqual(verdict, 'rejects', story)
          assert.deepEqual({ succeeded, results }, resultsOf(txn, users), story)
          users = after
        } catch (error) {
          if (!(error instanceof SkeinError) || error.code !== 'unique-violation') throw error
          assert.notEqual(verdict, 'commits', story)
        }
        const stored = await client.with<User>({ prefix: 'u/' }).scan().all()
        assert.deepEqual(new Map(stored.map(({ key, value }) => [key, value])), users, story)
      }
    }),
  )
}

test('a commit is rejected exactly if a put that runs would make a new duplicate', async () =>
  withoutConstraints(async () => checkModel(false)))
test('the servers reject exactly the commits in which any put makes a new duplicate', async () => checkModel(true))
