/** Indexes under a view with a schema: its defaults are inferred, and its other transforms audited. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { enableAuth, ROOT } from '../../../lab/scenarios/mixed/users.ts'
import { utf8 } from '../../../platform/base/index.ts'
import { codecs, gte, connectClient, lower, withDefault, type Client, type StandardSchema } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { withSchemaDefaults } from './inferred-defaults.ts'
import { keysOf } from './tickets.testkit.ts'

const PLANS = z.object({ n: z.number(), plan: z.string().default('free') })
const plansOf = (client: Client) => client.with({ prefix: 'u/', codec: codecs.json(PLANS) })
const rawOf = (client: Client) => client.with({ prefix: 'u/' })
const fieldsOf = async (client: Client): Promise<string> =>
  (await client.indexes()).map(({ fields, state }) => `${fields.join()} ${state}`).join('; ')

test('only constant scalar defaults are inferred', () => {
  let counter = 0
  const withPlan = z.object({ plan: z.string().default('free') })
  const schema = z.object({
    text: z.string().default('Free'),
    zero: z.number().default(0),
    no: z.boolean().catch(false),
    given: z.number().default(1),
    team: withPlan,
    optionalTeam: withPlan.optional(),
    required: z.string(),
    optional: z.string().optional(),
    nothing: z.string().nullable().default(null),
    tags: z.array(z.string()).default([]),
    serial: z.number().default(() => counter++),
    createdMs: z.number().default(() => 1_800_000_000_000),
    day: z.string().default(() => '2027-01-04'),
    date: z.coerce.date().default(new Date(0)),
  })
  const inferred = (field: string, from: StandardSchema<unknown> = schema): string | undefined =>
    withSchemaDefaults({ prefix: utf8('u/'), fields: [field] }, codecs.json(from), new WeakMap()).fields[0]
  assert.deepEqual(
    [lower('text'), 'zero', 'no', withDefault('given', 2), 'team.plan'].map((field) => inferred(field)),
    [
      '[lower]text[default="Free"]',
      'zero[default=0]',
      'no[default=false]',
      'given[default=2]',
      'team.plan[default="free"]',
    ],
  )
  const others = [
    'optionalTeam.plan',
    'required',
    'optional',
    'nothing',
    'tags[]',
    'serial',
    'createdMs',
    'day',
    'date',
    'unknown.x',
  ]
  for (const field of others) assert.equal(inferred(field), field)
  // Valibot keeps an object's fields in `entries`.
  const standard = (value: unknown) => ({ '~standard': { version: 1, validate: () => ({ value }) } }) as const
  // There the object decides about a missing key: it skips a pipe, and applies the default of `exactOptional`.
  const valibot = (ofObject: object, ofField: unknown) =>
    inferred('n', { ...standard(ofObject), entries: { n: standard(ofField) } } as StandardSchema<unknown>)
  assert.deepEqual([valibot({ n: 3 }, undefined), valibot({}, 3)], ['n[default=3]', 'n'])
})

clusterTest(
  'a new field with a default needs no backfill, and survives an older release',
  async ({ clients: [ann, bob] }) => {
    await rawOf(bob).put('old', { n: 1 })
    const byPlan = plansOf(ann).index(['plan', 'n'])
    const free = byPlan.where({ plan: 'free' })
    await plansOf(ann).put('new', { n: 2 } as never)
    assert.equal(keysOf(await free.page()), 'old,new')
    const counts: number[] = []
    await ann.transact(async (tx) => {
      if (counts.push(await tx.count(free)) === 1) await rawOf(bob).put('older', { n: 0 })
      tx.do(ann.with({}).op.put('out', 1))
    })
    assert.deepEqual(counts, [2, 3])
    assert.equal(await fieldsOf(ann), 'plan[default="free"],n ready')
    await byPlan.drop()
    await assert.rejects(free.count(), /was dropped/)
  },
)

clusterTest(
  'a query waits for the index with defaults, although one without them is ready',
  async ({ clients: [ann] }) => {
    await ann.writeMany(
      Array.from({ length: 3_000 }, (_, n) => rawOf(ann).op.put(`${n}`, n % 2 ? { n } : { n, plan: 'free' })),
    )
    await rawOf(ann).index(['plan']).build()
    assert.equal(await plansOf(ann).index(['plan']).where({ plan: 'free' }).count(), 3_000)
    assert.deepEqual((await fieldsOf(ann)).split('; ').toSorted(), ['plan ready', 'plan[default="free"] ready'])
  },
)

clusterTest(
  'a reader who cannot create the index with defaults is told who can',
  async ({ simulation, cluster, clients: [ann] }) => {
    await rawOf(ann).put('1', { n: 1 })
    await rawOf(ann).index(['plan']).build()
    await ann.users.roles.add('reader')
    await ann.users.roles.allow('reader', 'read', { prefix: 'u/' })
    await ann.users.add('reader', 'reader')
    await ann.users.grant('reader', 'reader')
    await enableAuth(ann)
    const as = (auth: { username: string; password: string }) =>
      connectClient(simulation.process(auth.username).world, { endpoints: cluster.endpoints, auth })
    const free = plansOf(as({ username: 'reader', password: 'reader' }))
      .index(['plan'])
      .where({ plan: 'free' })
    await assert.rejects(free.count(), { code: 'permission-denied', message: /only a user who may write its keys/ })
    await plansOf(as(ROOT)).index(['plan']).build()
    assert.equal(await free.count(), 1)
  },
)

const EMAILS = z.object({ team: z.string(), email: z.string().toLowerCase() })
const usersOf = (client: Client) => client.with({ prefix: 'u/', codec: codecs.json(EMAILS) })

clusterTest(
  'only the queries that would miss a transformed record reject',
  async ({ clients: [ann, bob], callsOf }) => {
    const keyOf = (n: number): string => `${n}`.padStart(5, '0')
    const emails: Record<number, string> = { 9_999: 'Zoe', 10_150: 'Yan' }
    const raw = rawOf(ann)
    await ann.writeMany(
      Array.from({ length: 10_200 }, (_, n) => raw.op.put(keyOf(n), { team: 'a', email: emails[n] ?? `m${n}` })),
    )
    await raw.index(['team', 'email']).build()
    const users = usersOf(bob)
    const byEmail = users.index(['team', 'email'])
    const [zoe, yan, team] = [{ email: 'zoe' }, { email: 'yan' }, {}].map((more) =>
      byEmail.where({ team: 'a', ...more }),
    )
    assert.ok(zoe && yan && team)
    await assert.rejects(zoe.first(), /"u\/09999", whose email the schema changes/)
    assert.equal((await byEmail.where({ team: 'a', email: 'm1' }).first())?.key, '00001')
    await assert.rejects(
      bob.transact(async (tx) => tx.count(yan)),
      /"u\/10150"/,
    )
    assert.equal(await team.count(), 10_200)
    await assert.rejects(team.first({ reverse: true }), /would miss/)
    const fromM = byEmail.where({ team: 'a', email: gte('m') })
    await fromM.page({ limit: 1 })
    await assert.rejects(fromM.page({ limit: 1, count: true }), /would miss/)
    await assert.rejects(users.put('new', { team: 'a', email: 'Ann' }), /changes email/)

    await users.update('09999', (user) => user)
    assert.equal(await zoe.count(), 1)
    await assert.rejects(usersOf(ann).index(['team', 'email']).build(), /"u\/10150"/)
    await users.delete('10150')
    await byEmail.build()
    assert.equal(
      (await callsOf(async () => usersOf(bob).index(['team', 'email']).where({ team: 'b' }).first())).length,
      1,
    )
  },
)

clusterTest('lower covers a schema’s lower case', async ({ clients: [ann] }) => {
  await rawOf(ann).put('1', { team: 'a', email: 'Zoe' })
  await rawOf(ann).put('2', { team: 'a', email: 'Émile' })
  const byEmail = usersOf(ann).index([lower('email')])
  await usersOf(ann).put('3', { team: 'a', email: 'ZOE' })
  assert.equal(await byEmail.where({ email: 'zoe' }).count(), 2)
  assert.equal(await byEmail.where({ email: 'émile' }).count(), 1)
})

clusterTest('a default that is not inferred cannot hide a later record', async ({ clients: [ann, bob] }) => {
  const schema = z.object({ tenant: z.string(), team: z.object({ plan: z.string().default('free') }).optional() })
  const users = ann.with({ prefix: 'u/', codec: codecs.json(schema) })
  const free = (tenant: string) => users.index(['tenant', 'team.plan']).where({ tenant, 'team.plan': 'free' })
  assert.equal(await free('a').count(), 0)
  for (const tenant of ['a', 'b']) await rawOf(bob).put(tenant, { tenant, team: {} })
  await assert.rejects(free('b').count(), /"u\/b", whose team.plan is not stored/)
  assert.equal(await free('c').count(), 0)
  assert.throws(() => users.op.put('new', { tenant: 'c', team: {} } as never), /changes team.plan/)
  await users.update('b', (user) => user)
  assert.equal(await free('b').count(), 1)
})

clusterTest(
  'the audit accepts a deeply nested value, and a date that reads as it is stored',
  async ({ clients: [ann] }) => {
    const schema = z.object({ at: z.coerce.date(), label: z.unknown() })
    const depth = 50_000
    await ann.put('u/deep', `{"at":"2027-01-04T00:00:00.000Z","label":${'['.repeat(depth)}${']'.repeat(depth)}}`)
    const byTime = ann.with({ prefix: 'u/', codec: codecs.json(schema) }).index(['at', 'label'])
    await byTime.build()
    assert.equal(await byTime.where({ at: new Date('2027-01-04') }).count(), 1)
    await rawOf(ann).put('number', { at: 0, label: 'a' })
    const fresh = ann.with({ prefix: 'u/', codec: codecs.json(schema) }).index(['at'])
    await assert.rejects(fresh.where({ at: new Date(0) }).first(), /"u\/number", whose at the schema changes/)
  },
)
