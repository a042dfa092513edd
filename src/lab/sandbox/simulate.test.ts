import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import {
  checkHistory,
  checkLinearizable,
  createHistory,
  guarded,
  checkElections,
  lab,
  type Scene,
  SimulationFailed,
} from './index.ts'

const globals = (): readonly unknown[] => [
  Date,
  setTimeout,
  sleep,
  performance.now() > 0,
  Object.getOwnPropertyDescriptor(process, 'hrtime'),
  Object.getOwnPropertyDescriptor(Math, 'random'),
]
const real = globals()
const RealDate = Date

function failsWith(check: string, why: RegExp): (error: unknown) => true {
  return (error) => {
    assert.ok(error instanceof SimulationFailed, String(error))
    assert.equal(error.check, check, error.message)
    assert.match(error.message, why)
    assert.match(error.message, /with seed 1; again, alone: SKEIN_SEED=1 node /)
    return true
  }
}

test('user code gets its process’s clock, randomness and timers, deterministically per seed', async () => {
  const seen: string[] = []
  const scenario = async (): Promise<void> => {
    const began = [Date.now(), performance.now(), process.hrtime.bigint()] as const
    assert.equal(new Date().getUTCFullYear(), 2026)
    assert.ok(new Date() instanceof Date && new Date(0).getTime() === 0)
    await sleep(86_400_000)
    const timer = setInterval(() => assert.fail('it was cleared'), 1_000)
    clearInterval(timer)
    await new Promise<void>((resolve) => void setTimeout(resolve, 500))
    await new Promise((resolve) => void setImmediate(resolve))
    const passed = [
      Date.now() - began[0],
      performance.now() - began[1],
      Number(process.hrtime.bigint() - began[2]) / 1e6,
    ]
    for (const ms of passed) assert.ok(ms >= 86_400_500 && ms < 86_400_502, String(ms))
    seen.push(`${Math.random()} ${crypto.randomUUID()}`)
  }
  const first = await lab.simulate(scenario, { seeds: 3, limitMs: 100_000_000 })
  const again = await lab.simulate(scenario, { seeds: 3, limitMs: 100_000_000 })
  assert.deepEqual(first, again)
  assert.deepEqual(seen.slice(3), seen.slice(0, 3))
  assert.equal(new Set(seen).size, 3)
})

test('globals are restored even after a failure, and outside code is unaffected', async () => {
  let outside = 0
  const watching = setInterval(() => (outside = Math.abs(Date.now() - RealDate.now())), 0)
  const failing = lab.simulate(
    async () => {
      for (let i = 0; i < 2_000; i++) await sleep(3_600)
      throw new Error('on purpose')
    },
    { limitMs: 1e9 },
  )
  await assert.rejects(failing, failsWith('throws', /on purpose/))
  clearInterval(watching)
  assert.ok(outside < 1_000)
  assert.deepEqual(globals(), real)
  assert.ok(!Object.hasOwn(performance, 'now'))
})

test('deadlocks, endless scenarios and busy-waits are reported distinctly', async () => {
  await assert.rejects(
    lab.simulate(() => new Promise(() => {})),
    failsWith('ends', /a deadlock: at \d+ ms it waits, and nothing is left that could happen/),
  )
  await assert.rejects(
    lab.simulate(async () => {
      for (;;) await sleep(1_000)
    }),
    failsWith('ends', /it does not end: at 3600000 ms, after 3600 events/),
  )
  await assert.rejects(
    lab.simulate(() => {
      for (const until = Date.now() + 10; Date.now() < until;);
    }),
    failsWith('throws', /a loop waits until the clock shows another time/),
  )
})

test('real I/O throws at the call site, and fails the run even if caught', async () => {
  const scenario = async (): Promise<void> => {
    try {
      readFileSync('package.json')
    } catch {
      await sleep(1)
    }
  }
  await assert.rejects(lab.simulate(scenario), (error) => {
    failsWith('real-world', /fs\.readFileSync\(\) inside a simulation[^]*\n +at .*simulate\.test\.[jt]s:\d+/)(error)
    const [, culprit = ''] = ((error as Error).cause as Error).stack?.split('\n') ?? []
    return /simulate\.test/.test(culprit)
  })
  await assert.rejects(
    lab.simulate(() => execFile('true')),
    failsWith('real-world', /child_process\.execFile\(\)/),
  )
})

test('processes communicate through their World, crash, and restart on their disks', async () => {
  await lab.simulate(async (world) => {
    const heard: string[] = []
    const echo = world.process('echo', (own) => {
      own.network.listen(
        'echo:7',
        {},
        (connection) => ({ onData: (bytes) => void connection.write(bytes), onDrain() {}, onClose() {} }),
        () => heard.push('up'),
      )
    })
    await world.sleep(10)
    echo.crash()
    assert.equal(echo.running, false)
    echo.restart()
    await world.sleep(10)
    assert.deepEqual(heard, ['up', 'up'])
  })
  await assert.rejects(
    lab.simulate(async (world) => {
      world.process('bad', async () => {
        await sleep(5)
        throw new Error('on purpose')
      })
      await world.sleep(100)
    }),
    failsWith('throws', /bad failed at 5 ms: [^]*on purpose/),
  )
})

test('checks receive the scenario’s result, and invariants run after every step', async () => {
  await assert.rejects(
    lab.simulate(() => 3, { checks: { even: (n) => n % 2 === 0 } }),
    failsWith('even', /does not hold/),
  )
  await assert.rejects(
    lab.simulate(async (world) => {
      let n = 0
      world.always('small', () => n < 3)
      for (;;) {
        await world.sleep(10)
        n++
      }
    }),
    failsWith('small', /does not hold at 40 ms/),
  )
  await assert.rejects(
    lab.simulate(async (world) => {
      let isGood = true
      world.always('good to the end', () => isGood)
      await world.sleep(5)
      isGood = false
    }),
    failsWith('good to the end', /does not hold at 5 ms/),
  )
})

test('invariants are evaluated like checks, but must be synchronous', async () => {
  const always = (holds: () => unknown): Promise<unknown> =>
    lab.simulate(async (world) => {
      world.always('one leader', holds as () => boolean)
      await world.sleep(5)
    })
  for (const fine of [undefined, true, '', []]) await always(() => fine)
  await assert.rejects(
    always(() => 'two leaders'),
    failsWith('one leader', /two leaders at 5 ms/),
  )
  await assert.rejects(
    always(() => assert.fail('thrown')),
    failsWith('one leader', /thrown at 5 ms/),
  )
  await assert.rejects(
    always(async () => false),
    failsWith('one leader', /returned a promise/),
  )
  await assert.rejects(
    always(() => Promise.reject(new Error('left alone'))),
    failsWith('one leader', /returned a promise/),
  )
})

test('an unknown option is rejected with a suggestion', async () => {
  const mistyped = { fault: true } as object
  await assert.rejects(
    lab.simulate(() => 1, mistyped),
    /lab\.simulate has no option "fault"; did you mean faults\?/,
  )
  const acts: readonly [(world: Scene) => void, RegExp][] = [
    [(world) => world.partition('a', 'b', { oneway: true } as object), /no option "oneway"; did you mean oneWay\?/],
    [
      (world) => world.process('a').crash({ loud: true } as object),
      /no option "loud"; the options are silent, keepWrites/,
    ],
  ]
  for (const [act, why] of acts) await assert.rejects(lab.simulate(act), failsWith('throws', why))
})

test('the rerun command includes the program’s arguments', async () => {
  const failing = lab.simulate(() => assert.fail('on purpose'))
  process.argv.push('twopc', "it's")
  try {
    await assert.rejects(failing, /SKEIN_SEED=1 node .*simulate\.test\.js twopc 'it'\\''s'$/)
  } finally {
    process.argv.splice(-2)
  }
})

test('guarded code that bypasses its World is reported with its location, even if it catches the error', async () => {
  for (const isAlone of [false, true]) {
    const kept = await guarded(() => Promise.resolve(new Date(0).getTime() + Math.max(1, 2)), isAlone)
    assert.deepEqual(kept, { result: 2, problems: [] })
    await assertGuarded(isAlone)
    assert.ok(Date.now() > 0, 'afterwards everything is as it was')
  }
})

async function assertGuarded(isAlone: boolean): Promise<void> {
  const { problems } = await guarded(async () => {
    await yieldMacrotask()
    for (const touch of [() => Date.now(), () => Math.random(), () => setTimeout(() => {}, 1), () => readFileSync('x')])
      assert.throws(touch, /inside a simulation/)
  }, isAlone)
  assert.equal(problems.length, 4)
  for (const [i, what] of ['Date.now()', 'Math.random()', 'setTimeout()', 'fs.readFileSync()'].entries()) {
    const [said, culprit = ''] = problems[i]?.split('\n') ?? []
    assert.equal(
      said,
      `real-world: RealWorldTouched: ${what} inside a simulation: its outcome could differ between two runs of one seed. Do it before the simulation begins, or give the code a stand-in for it`,
    )
    assert.match(culprit, /simulate\.test/)
  }
}

test('a check may return a list of violations, like the lab’s checkers', async () => {
  const simulated = (found: readonly string[]): Promise<unknown> =>
    lab.simulate(async () => found, { seeds: 1, checks: { checked: (result) => result } })
  await simulated([])
  await assert.rejects(simulated(['one thing', 'another']), /checked: one thing\n +another/)
  const reigns = ['ann', 'bob'].map((leader) => ({ term: 1, leader }))
  const elected = lab.simulate(() => reigns, { seeds: 1, checks: { elections: checkElections } })
  await assert.rejects(elected, /elections: one-leader: ann and bob both led in term 1/)
})

test('a check passes only with a recognized success value', async () => {
  const simulated = (said: unknown): Promise<unknown> =>
    lab.simulate(() => {}, { seeds: 1, checks: { checked: () => said } })
  for (const fine of [
    undefined,
    true,
    '',
    [],
    { verdict: 'yes' },
    Promise.resolve(true),
    { ok: true, value: { verdict: 'yes' } },
  ])
    await simulated(fine)
  const history = createHistory()
  history.invoke('ann', 'x', { type: 'put', value: 'new' })({ type: 'answered', answer: { revision: 1 } })
  history.invoke('bob', 'x', { type: 'get' })({ type: 'answered', answer: { revision: 1, value: 'old' } })
  const wrong: readonly [unknown, RegExp][] = [
    [checkLinearizable(history.operations()), /the verdict is no: [^]*client: 'bob'[^]*value: 'old'/],
    [checkHistory('{', { format: 'skein', model: 'register' }), /line 1/],
    [{ verdict: 'unknown', explanation: ['too long'] }, /the verdict is unknown: too long/],
    [new Error('lost'), /checked: lost/],
    [Promise.resolve(false), /does not hold/],
    [[''], /checked: ''/],
    [null, /checked: null/],
    [0, /checked: 0/],
    [new Set(['key']), /'key'/],
  ]
  for (const [said, why] of wrong) await assert.rejects(simulated(said), failsWith('checked', why))
})

test('a run with no seeds is rejected', async () => {
  await assert.rejects(
    lab.simulate(async () => {}, { seeds: 0 }),
    /nothing would be simulated/,
  )
})

test('verify detects nondeterminism and reports where runs diverge', async () => {
  const verified = { seeds: 2, verify: true }
  await lab.simulate((world) => world.sleep(Math.random() * 10), verified)
  let runs = 0
  const drifting = lab.simulate(async (world) => {
    await world.sleep(5)
    await world.sleep(++runs)
  }, verified)
  await assert.rejects(drifting, failsWith('deterministic', /trace \w+, then \w+; event \d+: \{"atMs":\d.*"timer"/))
})

test('an uncaught error crashes its process and reports the seed', async () => {
  const cases: readonly [(world: Scene) => unknown, RegExp][] = [
    [() => void Promise.reject(new Error('left alone')), /scenario failed at 0 ms: left alone/],
    [
      (world) => void world.process('api', () => void connect(80, 'nowhere')),
      /api failed at \d+ ms: connect ENOTFOUND/,
    ],
    [() => process.nextTick(() => assert.fail('too late')), /too late/],
  ]
  for (const [act, why] of cases) {
    const run = lab.simulate(async (world) => {
      act(world)
      await world.sleep(100)
    })
    await assert.rejects(run, failsWith('throws', why))
  }
})

test('nested simulations and unknown faults are rejected', async () => {
  await assert.rejects(
    lab.simulate(() => lab.simulate(() => 1)),
    /cannot run inside a simulation/,
  )
  const mistyped = { faults: ['crsh' as never] }
  await assert.rejects(
    lab.simulate(() => 1, mistyped),
    /there is no fault "crsh"; there are crash, /,
  )
})
