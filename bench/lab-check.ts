/**
 * `npm run bench -- lab-check` measures how fast `skein lab check` checks long histories, each in its own process.
 * There is no baseline, because neither Debian nor npm has a comparable checker.
 */
import { fork } from 'node:child_process'
import { appendFileSync, statSync } from 'node:fs'
import { cpus } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { registers, transactions, writeHistory } from './histories.ts'
import { makeDirectory, removeDirectory } from './cleanup.ts'

const MEBIBYTE = 1024 * 1024

export type CheckOutcome = {
  readonly code: number
  readonly said: string
  readonly wallMs: number
  readonly cpuMs: number
  readonly peakKib: number
}

type Case = {
  readonly what: string
  readonly operations: number
  readonly model: string
  readonly next: Parameters<typeof writeHistory>[2]
}

export async function benchLabCheck(operations: number): Promise<void> {
  const transactionCount = Math.ceil(operations / 10)
  const cases: readonly Case[] = [
    { what: 'one register, unique writes', operations, model: 'register', next: registers(1) },
    { what: 'a map of 1,000 registers', operations, model: 'register', next: registers(1_000) },
    { what: 'transactions over lists', operations: transactionCount, model: 'append', next: transactions('append') },
    {
      what: 'transactions over registers',
      operations: transactionCount,
      model: 'rw-register',
      next: transactions('w'),
    },
  ]
  console.log(`Node.js ${process.versions.node}, ${cpus()[0]?.model ?? 'unknown processor'}, one thread`)
  console.log('no other checker of such histories is in Debian or on npm')
  const row = (...cells: readonly (string | number)[]): void =>
    console.log(
      cells.map((cell, i) => (i % 6 === 0 ? String(cell).padEnd(30) : `${String(cell).padStart(11)}  `)).join(''),
    )
  row('', 'operations', 'file MiB', 'seconds', 'processor s', 'peak MiB', 'verdict')
  const directory = makeDirectory('skein-bench-')
  try {
    for (const { what, operations: count, model, next } of cases) {
      const file = join(directory, 'history.jsonl')
      writeHistory(file, count, next)
      const print = (name: string, { said, wallMs, cpuMs, peakKib }: CheckOutcome): void => {
        const sizes = [(statSync(file).size / MEBIBYTE).toFixed(0), (wallMs / 1_000).toFixed(1)]
        row(name, count, ...sizes, (cpuMs / 1_000).toFixed(1), (peakKib / 1_024).toFixed(0), said)
      }
      print(what, await runCheck(file, model, 0))
      // The same history with an anomaly appended must be rejected, to prove that the checker did its work.
      appendFileSync(file, wrongEnd(model))
      print('  with a wrong end', await runCheck(file, model, 1))
    }
  } finally {
    removeDirectory(directory)
  }
}

/** An anomaly to append: a stale register read, or a transaction that sees only half of another's writes. */
function wrongEnd(model: string): string {
  const write = model === 'append' ? 'append' : 'w'
  const seen = model === 'append' ? [1] : 1
  const operations: readonly { readonly f: string; readonly key?: string; readonly value: unknown }[] =
    model === 'register'
      ? [-1, -2, -1].map((value, i) => ({ f: i < 2 ? 'write' : 'read', key: 'k0', value }))
      : [
          { f: 'txn', value: ['a', 'b'].map((key) => [write, key, 1]) },
          {
            f: 'txn',
            value: [
              ['r', 'a', seen],
              ['r', 'b', null],
            ],
          },
          { f: 'txn', value: [['r', 'b', seen]] },
        ]
  const events = operations.flatMap(({ f, key, value }) =>
    ['invoke', 'ok'].map((type) => ({ process: 99, type, f, key, value })),
  )
  return events.map((event) => `${JSON.stringify(event)}\n`).join('')
}

async function runCheck(file: string, model: string, expected: number): Promise<CheckOutcome> {
  const child = fork(fileURLToPath(new URL('./lab-check-child.js', import.meta.url)), [file, model])
  const checked = await new Promise<CheckOutcome>((resolve, reject) => {
    child.once('message', (message) => resolve(message as CheckOutcome))
    child.once('exit', (code) => reject(new Error(`the check ended with ${code} and said nothing`)))
  })
  if (checked.code !== expected) throw new Error(`the verdict of ${model} should be ${expected}: ${checked.said}`)
  return checked
}
