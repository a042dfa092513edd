import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { type Case, createFilm, type FaultPlan, runScenario, scenarioOf } from '../index.ts'

const PLAN: FaultPlan = [
  { kind: 'crash', atMs: 600, untilMs: 900, params: { targets: ['leader'], keepWrites: true, silent: false } },
]

test('recording leaves the trace unchanged, and captures messages, timings and server states', async () => {
  const kv = scenarioOf('kv')
  assert.ok(kv !== undefined)
  const given: Case = { ...kv.draw(3, { servers: 3, clients: 1, durationMs: 1_000 }), plan: PLAN }
  const runOptions = { yieldMacrotask }
  const alone = await runScenario(kv, given, runOptions)
  const film = createFilm()
  const run = await runScenario(kv, given, { ...runOptions, onlooker: film.onlooker })
  assert.equal(run.traceHash, alone.traceHash)

  const picture = film.develop({ build: 'b', scenario: 'kv', given }, run)
  assert.deepEqual(JSON.parse(JSON.stringify(picture)), picture)
  const { lanes, servers, texts, topics, messages, states, roles, faults, entries } = picture
  assert.deepEqual(lanes.slice(0, servers), ['S1', 'S2', 'S3'])
  assert.ok(lanes.includes('client0') && lanes.includes('reader-S3'))
  const said = messages.text.map((text, i) => {
    const [from, to] = [lanes[messages.from[i] ?? 0], lanes[messages.to[i] ?? 0]]
    return `${from} > ${to}, ${topics[messages.topic[i] ?? 0]}: ${texts[text]}`
  })
  const shows = (pattern: RegExp): void =>
    assert.ok(
      said.some((line) => pattern.test(line)),
      String(pattern),
    )
  shows(/^S\d > S\d, vote: vote for me in term 2\? log ends 1\/t1$/)
  shows(/^S\d > S\d, log: append \d+ after \d+\/t2, commit \d+, term 2$/)
  shows(/^S\d > S\d, log: has \d+ on disk, term 2$/)
  shows(/^client0 > S\d, call: put k\d = client0-\d+$/)
  shows(/^S\d > client0, call: written at revision \d+$/)
  // Every byte of every connection was decoded.
  assert.deepEqual(
    said.filter((line) => /: \d+ bytes$/.test(line) && !/(?:Describe|Status|HashKV|Alarm): /.test(line)),
    [],
  )
  let lost = 0
  for (const [i, sentMs] of messages.sentMs.entries()) {
    const arrivedMs = messages.arrivedMs[i] ?? 0
    if (arrivedMs < 0) lost++
    else assert.ok(arrivedMs >= sentMs, said[i])
    assert.ok(i === 0 || (messages.sentMs[i - 1] ?? 0) <= sentMs)
  }
  assert.ok(lost < said.length / 20, `${lost} of ${said.length} never arrived`)

  const [crash] = faults
  assert.deepEqual([faults.length, crash?.kind, crash?.fromMs, crash?.toMs], [1, 'crash', 600, 900])
  const crashed = states[crash?.lanes[0] ?? 0]
  const rolesOf = crashed?.role.map((role, i) => `${roles[role]} ${crashed.atMs[i]}`) ?? []
  assert.ok(rolesOf.includes('down 600'), rolesOf.join())
  for (const { commit, last, durable, applied } of states) {
    const [committed = 0, ...others] = [commit, last, durable, applied].map((column) => column.at(-1) ?? 0)
    // The run stops when all clients are done, possibly with server work pending.
    assert.ok(
      committed > 10 && others.every((index) => Math.abs(index - committed) <= 5),
      `${committed}, ${others.join()}`,
    )
  }
  assert.ok(Object.values(entries).some((text) => /^put k\d = client\d-\d+$/.test(texts[text] ?? '')))
})
