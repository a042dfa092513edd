import assert from 'node:assert/strict'
import { failure, SkeinError } from '../../../platform/base/index.ts'
import { codecs, type Client, type Tx, type View } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'

const numbersOf = (client: Client): View<number> => client.with<number>({ prefix: 'n/' })
const times = async <T>(length: number, call: (i: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length }, async (_, i) => call(i)))
const never = new Promise<never>(() => undefined)

async function add(tx: Tx, view: View<number>, key: string, amount = 1): Promise<number> {
  const sum = ((await tx.get(view, key)) ?? 0) + amount
  tx.do(view.op.put(key, sum))
  return sum
}

clusterTest('reads see the function’s own writes, as in a map', async ({ clients: [ann], simulation }) => {
  const { random } = simulation.process('model').world
  const draw = (below: number): number => Math.floor(random.fraction() * below)
  const view = ann.with<number>({})
  const keys = ['a', 'a\0', 'b', 'c', 'd', 'e']
  const model = new Map<string, number>()
  const entries = () => keys.filter((key) => model.has(key)).map((key) => ({ key, value: model.get(key) }))
  const step = async (tx: Tx, value: number): Promise<void> => {
    const [key, to, kind] = [keys[draw(6)] as string, keys[draw(9)], draw(8)]
    const range = { from: key, ...(to !== undefined && { to }) }
    const inRange = entries().filter((entry) => entry.key >= key && (to === undefined || entry.key < to))
    if (kind < 3) {
      tx.do(view.op.put(key, value, { keepTtl: kind === 0 }))
      model.set(key, value)
    } else if (kind === 3) {
      tx.do(view.op.delete(key))
      model.delete(key)
    } else if (kind === 4) {
      tx.do(view.op.deleteRange(range))
      for (const entry of inRange) model.delete(entry.key)
    } else if (kind === 5) assert.equal(await tx.get(view, key), model.get(key))
    else {
      const [limit, reverse] = [draw(4), kind === 7]
      assert.deepEqual(
        await tx.range(view, { ...range, limit, reverse }),
        (reverse ? inRange.toReversed() : inRange).slice(0, limit),
      )
    }
  }
  for (let round = 0; round < 30; round++) {
    await ann.transact(async (tx) => {
      for (let i = 0; i < 10; i++) await step(tx, 10 * round + i)
    })
    assert.deepEqual(await ann.transact(async (tx) => tx.range(view)), entries())
  }
})

clusterTest('keepTtl keeps what the function’s earlier write has left', async ({ clients: [ann] }) => {
  const view = numbersOf(ann)
  const { put, delete: remove } = view.op
  await times(3, async (i) => view.put(`${i}`, 0, { ttlSeconds: 60 }))
  await ann.transact((tx) => {
    tx.do(put('0', 1, { keepTtl: true }), put('1', 1), remove('2'), put('3', 1, { ttlSeconds: 60 }))
    for (const key of '0123') tx.do(put(key, 2, { keepTtl: true }))
  })
  const found = (await view.scan().all()).map(({ value, lease }) => `${value} ${lease !== 0n}`)
  assert.deepEqual(found, ['2 true', '2 false', '2 false', '2 true'])
})

clusterTest('a key beyond the limit of a range causes no conflict', async ({ clients: [ann, bob] }) => {
  const view = numbersOf(ann)
  await view.put('a', 1)
  let runs = 0
  await ann.transact(async (tx) => {
    await tx.range(view, { limit: 1 })
    await numbersOf(bob).put('b', ++runs)
    tx.do(view.op.delete('a'))
  })
  assert.equal(runs, 1)
})

clusterTest('misuse is refused, and writes nothing', async ({ clients: [ann] }) => {
  const view = numbersOf(ann)
  const foreign = numbersOf(ann.space('other'))
  const leaked = await ann.transact((tx) => tx)
  const conditional = (key: string) => ann.txn().if(view.when(key).missing()).do(view.op.put('b', 1)).nested()
  const misuses: readonly (readonly [(tx: Tx) => unknown, RegExp])[] = [
    [async (tx) => tx.get(foreign, 'a'), /a view from other/],
    [(tx) => assert.throws(() => tx.do(foreign.op.put('a', 1))), /an operation from other/],
    [async (tx) => tx.get('a' as never, 'a'), /takes a view first/],
    [async () => leaked.get(view, 'a'), /used after/],
    [() => leaked.do(view.op.put('a', 1)), /used after/],
    [(tx) => void tx.get(view, 'b'), /await them all/],
    [() => [view.op.put('b', 1)], /only through tx.do/],
    [(tx) => tx.do(view.op.get('a')), /no results/],
    [(tx) => tx.do(conditional('a')), /unknown until the commit/],
    [async (tx) => (tx.do(conditional('c')), tx.get(view, 'b')), /unknown until the commit/],
    [async (tx) => tx.range(view, { start: 'a' } as never), /start/],
    [async (tx) => tx.range(view, { limit: -1 }), /whole number/],
    [async (tx) => times(2_049, async (i) => tx.get(view, `${i}`)), /2049 keys.* 2,000 of each/],
  ]
  for (const [misuse, message] of misuses)
    await assert.rejects(
      ann.transact((tx) => (tx.do(view.op.put('a', 1)), misuse(tx))),
      { code: 'invalid-request', message },
    )
  await assert.rejects(
    ann.transact(() => 1, { timeout: 1 } as never),
    { code: 'invalid-request' },
  )
  assert.deepEqual(await view.scan().all(), [])
  assert.equal((await ann.transact(async (tx) => times(300, async (i) => tx.get(view, `${i}`)))).length, 300)
})

clusterTest('the function’s own error is not retried, even a retryable one', async ({ clients: [ann] }) => {
  const errors = [new SkeinError(failure('no-leader', 'elsewhere'))]
  await assert.rejects(
    ann.transact(async () => Promise.reject(errors.pop())),
    { code: 'no-leader' },
  )
})

clusterTest('a compacted read voids the run, even if the function catches it', async ({ clients: [ann, bob] }) => {
  const view = numbersOf(ann)
  const found = await ann.transact(async (tx) => {
    if ((await tx.get(view, 'a')) === undefined) await bob.compact((await numbersOf(bob).put('a', 1)).revision)
    return tx.get(view, 'b').catch(() => 'caught')
  })
  assert.equal(found, undefined)
})

clusterTest('a hot key costs one request per function, and spread keys share theirs', async (scene) => {
  const [ann] = scene.clients
  const view = numbersOf(ann)
  const transfers = async (from: (i: number) => string): Promise<number> => {
    const transfer = async (tx: Tx, i: number) =>
      Promise.all([add(tx, view, from(i), -1), add(tx, view, `to${i}`), tx.get(view, 'fee')])
    return (await scene.callsOf(async () => times(32, async (i) => ann.transact(async (tx) => transfer(tx, i))))).length
  }
  assert.equal(await transfers(() => 'hot'), 1 + 32)
  assert.equal(await transfers((i) => `from${i}`), 2)
  const updates = await scene.callsOf(async () => times(32, async () => view.update('hot', (n = 0) => n - 1)))
  assert.equal(updates.length, 1 + 32)
  assert.equal((await view.get('hot'))?.value, -64)
})

clusterTest(
  'commits on a hot key are pipelined, each with a revision of its own',
  async ({ clients: [ann], simulation }) => {
    const view = numbersOf(ann)
    const timed = async (call: () => Promise<unknown>): Promise<number> => {
      const startMs = simulation.nowMs
      await call()
      return simulation.nowMs - startMs
    }
    const inTurnMs = await timed(async () => {
      for (let n = 0; n < 200; n++) await view.put('other', n)
    })
    const sums: number[] = []
    const atOnceMs = await timed(async () =>
      times(200, async () => sums.push(await ann.transact(async (tx) => add(tx, view, 'hot')))),
    )
    assert.deepEqual(
      [new Set(sums).size, (await view.get('hot'))?.value, (await view.get('hot'))?.version],
      [200, 200, 200],
    )
    assert.ok(atOnceMs < inTurnMs / 3, `${atOnceMs} simulated ms, and ${inTurnMs} in turn`)
  },
)

clusterTest(
  'no function commits, returns or throws on a value that was never committed',
  async ({ clients: [ann] }) => {
    const view = numbersOf(ann)
    // The server refuses the tenth commit, which gives a key a lease that does not exist.
    const refused = ann.with<number>({}).op.put('leased', 0, { lease: 7n })
    const outcomes = await times(40, async (i) =>
      ann
        .transact(async (tx) => {
          const sum = await add(tx, view, 'hot', i % 10 === 9 ? 1_000 : 1)
          if (i % 10 === 9) tx.do(ann.txn().do(refused).nested())
          else if (sum > 1_000 && i > 15) throw new Error('it has seen a refused write')
          return sum
        })
        .catch((error: Error) => (error instanceof SkeinError ? error.code : error.message)),
    )
    const sums = outcomes.filter((outcome) => typeof outcome === 'number').toSorted((a, b) => a - b)
    assert.deepEqual(
      sums,
      Array.from({ length: 36 }, (_, n) => n + 1),
    )
    assert.equal(outcomes.filter((outcome) => outcome === 'lease-not-found').length, 4)
  },
)

clusterTest('an update waits for the pipelined commits on its key', async ({ clients: [ann] }) => {
  const view = numbersOf(ann)
  const updates: Promise<unknown>[] = []
  await times(20, async (i) => {
    await ann.transact(async (tx) => add(tx, view, 'hot'))
    if (i < 3) updates.push(view.update('hot', (n = 0) => n + 1, { attempts: 1 }))
  })
  await Promise.all(updates)
  assert.equal((await view.get('hot'))?.value, 23)
})

clusterTest(
  'a hot key costs two runs for each function, also with a TTL or a large value',
  async ({ clients: [ann] }) => {
    const view = ann.with<{ n: number; padding: string }>({ prefix: 'padded/' })
    for (const [key, length, options] of [
      ['plain', 0, {}],
      ['leased', 0, { ttlSeconds: 600 }],
      ['large', 800_000, {}],
    ] as const) {
      await view.put(key, { n: 0, padding: 'x'.repeat(length) }, options)
      const [before, count] = [await view.get(key), length === 0 ? 100 : 5]
      let runs = 0
      const change = async (tx: Tx): Promise<void> => {
        const { n = 0, padding = '' } = (await tx.get(view, key)) ?? {}
        tx.do(view.op.put(key, { n: n + 1, padding }))
        runs++
      }
      await times(count, async () => ann.transact(change))
      const after = await view.get(key)
      assert.deepEqual([after?.value.n, after?.lease, runs], [count, before?.lease, 2 * count - 1], key)
    }
  },
)

clusterTest('functions that insert into the range that they count take turns', async ({ clients: [ann] }) => {
  const view = numbersOf(ann)
  let runs = 0
  await times(10, async (i) =>
    ann.transact(async (tx) => (runs++, tx.do(view.op.put(`${i}`, (await tx.range(view)).length)))),
  )
  assert.equal(new Set((await view.scan().all()).map(({ value }) => value)).size, 10)
  assert.ok(runs < 20, `${runs} runs`)
})

clusterTest('a result or an error from known values is validated', async ({ clients: [ann, bob] }) => {
  for (const ending of ['returns', 'throws']) {
    const view = numbersOf(ann).with({ prefix: ending })
    let moved: Promise<unknown> | undefined
    // `a` and `b` are never both 1.
    const body = async (tx: Tx): Promise<string> => {
      const a = await tx.get(view, 'a')
      if (a === undefined) return String(await add(tx, view, 'a'))
      await (moved ??= bob.txn().do(view.op.put('a', 0), view.op.put('b', 1)).commit())
      const seen = `${a} ${await tx.get(view, 'b')}`
      return ending === 'returns' ? seen : Promise.reject(new Error(seen))
    }
    assert.deepEqual(await times(2, async () => ann.transact(body).catch((error: Error) => error.message)), [
      '1',
      '0 1',
    ])
  }
})

clusterTest('an update that writes nothing validates a known value', async ({ clients: [ann, bob] }) => {
  const view = numbersOf(ann)
  for (const decline of [() => undefined, () => assert.fail('a stale value')]) {
    await view.delete('a')
    let late: Promise<{ value: unknown }> | undefined
    await times(2, async () =>
      ann.transact(async (tx) => {
        const a = await tx.get(view, 'a')
        if (a === undefined) tx.do(view.op.put('a', 1))
        if (a !== 1) return
        await numbersOf(bob).put('a', 5)
        late = view.update('a', (n = 0) => (n === 1 ? decline() : n + 1))
      }),
    )
    assert.equal((await late)?.value, 6)
  }
})

clusterTest('a function may change the bytes that it has read', async ({ clients: [ann] }) => {
  const view = ann.with({ codec: codecs.bytes })
  await view.put('a', Uint8Array.of(0))
  await ann.transact(async (tx) => {
    ;(await tx.get(view, 'a'))?.fill(7)
    assert.deepEqual(await tx.get(view, 'a'), Uint8Array.of(0))
  })
})

clusterTest('a hung or nested function does not block the others', async ({ clients: [ann] }) => {
  const view = numbersOf(ann)
  const increment = async (): Promise<number> => ann.transact(async (tx) => add(tx, view, 'a'))
  const inSecondRun = async (wait: () => Promise<unknown>): Promise<string> => {
    let runs = 0
    const body = async (tx: Tx) => (await add(tx, view, 'a'), ++runs === 2 && wait())
    return ann.transact(body).then(
      () => 'committed',
      (error: SkeinError) => error.code,
    )
  }
  const [, ...outcomes] = await Promise.all([increment(), inSecondRun(async () => never), inSecondRun(increment)])
  assert.deepEqual(outcomes, ['contended', 'committed'])
  assert.equal((await view.get('a'))?.value, 3)
})

clusterTest('a timeout, a signal and closing end the call without a write', async ({ clients: [ann, bob] }) => {
  const view = numbersOf(ann)
  const conflicting = async (tx: Tx) => (await add(tx, view, 'a'), numbersOf(bob).put('a', 0))
  await assert.rejects(ann.transact(conflicting, { timeoutMs: 300 }), { code: 'contended' })
  await assert.rejects(
    ann.transact(async () => never, { timeoutMs: 50 }),
    { code: 'timed-out', retryable: true },
  )
  const controller = new AbortController()
  const aborting = async (tx: Tx) => (await add(tx, view, 'a'), controller.abort())
  await assert.rejects(ann.transact(aborting, { signal: controller.signal }), { code: 'cancelled' })
  await assert.rejects(
    ann.transact(async () => (ann.close(), never)),
    { code: 'connection-lost' },
  )
  assert.equal((await numbersOf(bob).get('a'))?.value, 0)
})

clusterTest('across partition keys, no inconsistent read reaches the caller', async ({ clients: [ann, bob] }) => {
  await ann.spaces.createSharded('s', { splits: ['m/'] })
  const [ours, theirs] = [ann.space('s', { kind: 'sharded' }), bob.space('s', { kind: 'sharded' })]
  const across = { acrossPartitions: true }
  for (const ending of ['returns', 'throws', 'writes']) {
    let rival: Promise<void> | undefined
    const body = async (tx: Tx): Promise<string> => {
      const first = await tx.get(ours, 'a/')
      await (rival ??= theirs.transact(
        (other) => other.do(ours.op.put('a/', ending), ours.op.put('z/', ending)),
        across,
      ))
      const seen = `${first} ${await tx.get(ours, 'z/')}`
      if (ending === 'writes') tx.do(ours.op.put('z/seen', seen))
      return ending === 'throws' ? Promise.reject(new Error(seen)) : seen
    }
    assert.equal(await ours.transact(body, across).catch((error: Error) => error.message), `${ending} ${ending}`)
  }
  await assert.rejects(
    ours.transact(async (tx) => [await tx.get(ours, 'a/'), await tx.get(ours, 'z/')]),
    { code: 'folders-apart' },
  )
  await assert.rejects(
    ours.transact(async (tx) => tx.range(ours)),
    { code: 'folders-apart' },
  )
  await assert.rejects(
    ours.transact(async (tx) => tx.range(ours, { prefix: 'a/' }), across),
    /single keys/,
  )
})
