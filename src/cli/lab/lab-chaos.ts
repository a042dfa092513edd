/** `skein lab chaos`: injects faults into real processes and checks the client history for linearizability. */
import { resolve } from 'node:path'
import { quote } from '../../platform/base/index.ts'
import { CLI, isIsolated, runIsolated, startChaos, TARGETS, type ChaosResult } from '../../lab/real/index.ts'
import { usage } from '../exit.ts'
import { limitOf, limitOptions } from './time-limit.ts'
import { commandName } from '../command-name.ts'
import { flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import { makeDirectoryFor, STOP_SIGNALS } from '../../ops/node/index.ts'
import { paint, type Output } from '../output.ts'
import { durationText } from '../duration.ts'

const DEFAULTS = { servers: 3, clients: 10, seed: 1, durationMs: 60_000, out: './skein-chaos' } as const

export const LAB_CHAOS_OPTIONS: OptionSpecs = {
  target: option('NAME', `system under test: ${TARGETS.join(', ')} (default skein)`),
  servers: option('N', `number of servers, 3 or 5; redis-lock always has one (default ${DEFAULTS.servers})`),
  clients: option('N', `number of concurrent clients (default ${DEFAULTS.clients})`),
  netns: flag('put each server on a host of its own, in network namespaces whose packets the kernel drops and delays'),
  seed: option('SEED', `seed for the fault schedule (default ${DEFAULTS.seed})`),
  ...limitOptions(`duration of the run (default ${durationText(DEFAULTS.durationMs)})`),
  out: option('DIR', `directory for history.jsonl and report.html (default ${DEFAULTS.out})`),
}

const EXITS = { yes: 0, no: 1, unknown: 2 } as const

/**
 * Exits with 0 if the history is linearizable, 1 if not or if a server crashed or did not recover, 2 if unknown. Ctrl-C
 * stops early and checks the history so far.
 */
export async function labChaos(parsed: Parsed, output: Output): Promise<number> {
  if (parsed.positionals.length > 1)
    usage(`usage: ${commandName()} lab chaos --target ${TARGETS.join('|')} --duration DURATION`)
  const targetName = parsed.text('target') ?? 'skein'
  const target =
    TARGETS.find((target) => target === targetName) ??
    usage(`--target must be one of ${TARGETS.join(', ')}, not ${JSON.stringify(targetName)}`)
  const servers = parsed.number('servers', 3, 5) ?? DEFAULTS.servers
  if (servers === 4) usage('--servers must be 3 or 5, because 4 servers survive no more failures than 3')
  const directory = resolve(parsed.text('out') ?? DEFAULTS.out)
  const clients = parsed.number('clients', 1, 100) ?? DEFAULTS.clients
  const durationMs = limitOf(parsed) ?? DEFAULTS.durationMs
  const seed = parsed.number('seed', 0, Number.MAX_SAFE_INTEGER) ?? DEFAULTS.seed
  const usesHosts = parsed.flag('netns')
  if (usesHosts && !isIsolated()) {
    const values = { target, servers, clients, seconds: durationMs / 1_000, seed, out: directory }
    const flags = Object.entries(values).flatMap(([name, value]) => [`--${name}`, String(value)])
    return runIsolated([CLI, 'lab', 'chaos', '--netns', ...flags, ...(output.json ? ['--json'] : [])], process)
  }
  makeDirectoryFor(directory)
  const { stop, done } = startChaos({
    target,
    servers: target === 'redis-lock' ? 1 : servers,
    clients,
    durationMs,
    seed,
    usesHosts,
    directory,
    onProgress: (line) => output.progress(line),
  })
  for (const signal of STOP_SIGNALS) process.on(signal, stop)
  try {
    const result = await done
    if (output.json) output.object(result)
    else print(result, output)
    return result.failures.length > 0 ? EXITS.no : EXITS[result.verdict]
  } finally {
    for (const signal of STOP_SIGNALS) process.off(signal, stop)
  }
}

function print(result: ChaosResult, output: Output): void {
  const { verdict, target, seed, seconds, answered, refused, unknown, faults, recoveredMs, failures } = result
  const [colour, word] = (
    { yes: ['green', 'linearizable'], no: ['red', 'not linearizable'], unknown: ['yellow', 'unknown'] } as const
  )[verdict]
  output.print(
    `${paint(output, colour, word)}  ${target}, seed ${seed}, ${seconds.toFixed(1)} s, ${faults.length} faults`,
  )
  for (const line of result.explanation) output.print(`  ${line}`)
  output.print(`  clients   ${answered} answers, ${refused} refusals, ${unknown} unknown outcomes`)
  output.print(
    recoveredMs === undefined
      ? `  recovery  no client got an answer after the faults had ended`
      : `  recovery  clients got answers ${recoveredMs} ms after the faults had ended`,
  )
  for (const line of failures) output.print(`  ${paint(output, 'red', 'failed')}    ${line}`)
  output.print(`  report    ${result.report}`)
  output.print(`  history   ${commandName()} lab check ${quote(result.history)}`)
}
