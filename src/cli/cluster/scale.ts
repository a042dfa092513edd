/** `skein scale`: shows how many servers are needed, sets the scaling policy, and runs its hook. */
import { accessSync, constants, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf, SkeinError } from '../../platform/base/index.ts'
import { retry, type Client } from '../../client/index.ts'
import { describeScaling } from '../../ops/health/index.ts'
import { listenForStop } from '../../ops/node/index.ts'
import { kubernetesHook, runCommand, SERVICE_ACCOUNT } from '../../ops/node/scale/index.ts'
import { MAX_SERVERS } from '../../ops/node/supervisor/index.ts'
import { followSize, underLock, type Hook } from '../../ops/scale/index.ts'
import { MIN_SCALING_VOTERS, TARGET_UTILIZATION_PERCENT, type ScalingStatus } from '../../protocol/wire/index.ts'
import { CLIENT_OPTIONS, withClient, type CommandSession } from '../client-session.ts'
import type { Command } from '../command.ts'
import { durationMs } from '../duration.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { noun } from '../noun.ts'
import { option, type OptionSpecs, type Parsed, warnIfGiven } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'

const BOUND_OPTIONS: OptionSpecs = {
  min: option('N', 'minimum number of servers (default: as before, else 3)'),
  max: option('N', 'maximum number of servers (required for a new policy)'),
  'shrink-after': option('DURATION', 'how long fewer servers must have been enough (default: as before, else 15m)'),
  'target-utilization': option('PERCENT', 'mean CPU utilisation to size for, 10 to 80 (default: as before, else 50)'),
}

const RUN_OPTIONS: OptionSpecs = {
  kubernetes: option('STATEFULSET', 'keep scaling this StatefulSet, from a pod in its namespace (default: none)'),
  'service-account': option('DIR', 'token, ca.crt and namespace for --kubernetes (default: those of the pod)'),
  ...BOUND_OPTIONS,
}

export const SCALE_COMMAND: Command = noun({
  name: 'scale',
  group: 'cluster',
  summary: 'show how many servers are needed, or let the cluster size itself',
  options: CLIENT_OPTIONS,
  defaultVerb: () => 'show',
  examples: ['scale show', 'scale set --min 3 --max 50', 'scale run ./resize.sh', 'scale disable'],
  verbs: [
    {
      name: 'show',
      summary: 'say how many servers are needed and why, and name load that more would not help',
      usage: '',
      run: async (_words, parsed, output) => scale({}, parsed, output),
    },
    {
      name: 'set',
      summary: 'set the scaling policy',
      usage: '[--min N] [--max N] [--shrink-after DURATION] [--target-utilization PERCENT]',
      options: BOUND_OPTIONS,
      details: [
        'The cluster then drains and removes its last servers, or asks for more. Its servers must be numbered, such as db-0, db-1, db-2.',
      ],
      async run(_words, parsed, output) {
        if (boundsOf(parsed) === undefined) usage('give --min, --max, --shrink-after or --target-utilization')
        return scale({}, parsed, output)
      },
    },
    {
      name: 'disable',
      summary: 'delete the policy: the cluster keeps its members, and only advises',
      usage: '',
      run: async (_words, parsed, output) => scale({ clearsPolicy: true }, parsed, output),
    },
    {
      name: 'run',
      summary: 'keep running a hook that starts and stops servers',
      usage: 'PROGRAM | --kubernetes STATEFULSET',
      options: RUN_OPTIONS,
      details: [
        'Calls PROGRAM at each change and once a minute. It must run the first SKEIN_SERVERS servers, keep the disks of those that it stops, and stop none if SKEIN_GROW_ONLY is 1.',
      ],
      async run([program], parsed, output) {
        if ((program ?? parsed.text('kubernetes')) === undefined) usage('give a PROGRAM, or --kubernetes')
        return scale({ program }, parsed, output)
      },
    },
  ],
})

/** A StatefulSet is cheap to read, and a Helm upgrade may have written a stale number. */
const KUBERNETES_REPEAT_MS = 5_000
const RETRY_MS = 1_000

type Bounds = Readonly<Partial<Record<'min' | 'max' | 'shrinkAfterMs' | 'target', number | undefined>>>
type HookFactory = (client: Client, stopped: AbortSignal) => { readonly hook: Hook; readonly repeatMs?: number }

type Action = { readonly clearsPolicy?: true; readonly program?: string | undefined }

async function scale({ clearsPolicy, program }: Action, parsed: Parsed, output: Output): Promise<number> {
  const bounds = boundsOf(parsed)
  const hookOf = hookFactory(program, parsed, output)
  return withClient(parsed, async (client, session) => {
    const apply = async (): Promise<void> => {
      const status = await (clearsPolicy === true ? client.scaling.clearPolicy() : applyBounds(client, bounds))
      if (clearsPolicy === true && !output.json) output.progress('Autoscaling is disabled.')
      if (output.json) output.object(status)
      else for (const line of describeScaling(status)) output.print(inOneLine(line))
      if (hookOf !== undefined && status.policy === undefined) output.progress('The hook waits for a policy.')
    }
    await (hookOf === undefined ? apply() : follow(client, session, { hookOf, apply }, output))
    return EXIT.ok
  })
}

function boundsOf(parsed: Parsed): Bounds | undefined {
  const [min, max] = ['min', 'max'].map((name) => parsed.number(name, MIN_SCALING_VOTERS, MAX_SERVERS))
  const after = parsed.text('shrink-after')
  const afterMs = after === undefined ? undefined : durationMs(after)
  if (after !== undefined && (afterMs ?? 0) < 1_000)
    usage(`--shrink-after must be a time like 15m or 1h, at least 1s, not ${JSON.stringify(after)}`)
  const target = parsed.number('target-utilization', TARGET_UTILIZATION_PERCENT.min, TARGET_UTILIZATION_PERCENT.max)
  if ((min ?? max ?? after ?? target) === undefined) return undefined
  return { min, max, target, shrinkAfterMs: afterMs && Math.round(afterMs) }
}

/** Changes the given bounds, keeps the others, and returns the status. */
export async function applyBounds({ scaling }: Client, bounds: Bounds | undefined): Promise<ScalingStatus> {
  const status = await scaling.status()
  if (bounds === undefined) return status
  const { policy } = status
  const min = bounds.min ?? policy?.min ?? MIN_SCALING_VOTERS
  const max = bounds.max ?? policy?.max ?? usage('a new scaling policy needs --max')
  const describeBound = (name: 'min' | 'max', value: number): string =>
    bounds[name] === undefined ? `the policy’s --${name} ${value}` : `--${name} ${value}`
  if (min > max) usage(`${describeBound('min', min)} is above ${describeBound('max', max)}`)
  const shrinkAfterMs = bounds.shrinkAfterMs ?? policy?.shrinkAfterMs
  const target = bounds.target ?? policy?.targetUtilizationPercent
  const hasSameBounds = min === policy?.min && max === policy.max && shrinkAfterMs === policy.shrinkAfterMs
  if (hasSameBounds && target === policy.targetUtilizationPercent) return status
  return scaling.setPolicy({
    min,
    max,
    ...(shrinkAfterMs !== undefined && { shrinkAfterMs }),
    ...(target !== undefined && { targetUtilizationPercent: target }),
  })
}

function hookFactory(program: string | undefined, parsed: Parsed, output: Output): HookFactory | undefined {
  const statefulSet = parsed.text('kubernetes')
  if (program !== undefined && statefulSet !== undefined) usage('give a PROGRAM or --kubernetes, but not both')
  if (statefulSet === undefined) warnIfGiven(parsed, ['service-account'], 'without --kubernetes')
  // A program's exit code does not prove that its servers run.
  const done = program === undefined ? 'Scaled to' : 'The hook ran for'
  const report = (servers: number, isGrowOnly = false): void =>
    output.json
      ? output.object({ event: 'scaled', servers, isGrowOnly })
      : output.print(`${done} ${isGrowOnly ? 'at least ' : ''}${servers} servers.`)
  if (program !== undefined) {
    const path = executable(program)
    let lastResize = ''
    return (client, stopped) => ({
      hook: underLock(client, async (resize, lockLost) => {
        await runCommand(path, resize, [lockLost, stopped])
        if (lastResize !== JSON.stringify(resize)) report(resize.servers, resize.isGrowOnly)
        lastResize = JSON.stringify(resize)
      }),
    })
  }
  if (statefulSet === undefined) return undefined
  if (!/^[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?$/.test(statefulSet))
    usage(`--kubernetes must name a StatefulSet, not ${JSON.stringify(statefulSet)}`)
  const { KUBERNETES_SERVICE_HOST: host = '', KUBERNETES_SERVICE_PORT: port = '443' } = process.env
  if (host === '') usage('--kubernetes works only in a pod: KUBERNETES_SERVICE_HOST is not set')
  const serviceAccount = parsed.text('service-account') ?? SERVICE_ACCOUNT
  const hook = kubernetesHook({ host, port: Number(port), serviceAccount, statefulSet }, report)
  return () => ({ hook, repeatMs: KUBERNETES_REPEAT_MS })
}

function executable(program: string): string {
  const path = resolve(program)
  try {
    accessSync(path, constants.X_OK)
    if (statSync(path).isFile()) return path
  } catch {
    // Reported below.
  }
  return refuse(
    'not-found',
    `the hook ${path} is no executable file`,
    'Give the path of a script, without arguments, and chmod +x it.',
  )
}

async function follow(
  client: Client,
  { world, connect, options, endpoints }: CommandSession,
  { hookOf, apply }: { readonly hookOf: HookFactory; readonly apply: () => Promise<void> },
  output: Output,
): Promise<void> {
  const signals = listenForStop()
  const stopped = new AbortController()
  const { signal } = stopped
  void signals.requested.then(() => stopped.abort())
  const warn = createThrottledWarning(output)
  const onError = (error: unknown): void => {
    // Only a restart brings a new password.
    if (error instanceof SkeinError && error.code === 'authentication-failed') throw error
    warn(error)
  }
  const eachServer = endpoints.addresses.map((address) => connect({ ...options, endpoints: [address] }))
  // The hook does not wait for the bounds to be set: it may be needed to bring a quorum back.
  const following = followSize({ world, client, eachServer, signal, onError, ...hookOf(client, signal) })
  const applyWhenUp = async (): Promise<void> =>
    retry(async () => (signal.aborted ? undefined : apply()), {
      policy: 'idempotent',
      async pause(_failures, error) {
        onError(error)
        await sleep(RETRY_MS)
      },
    })
  try {
    await Promise.race([applyWhenUp(), following])
    await following
  } finally {
    stopped.abort()
    await following.finally(() => signals.release())
  }
}

/** Prints a failed round, but the same error only once a minute. */
export function createThrottledWarning(output: Output): (error: unknown) => void {
  let lastWarning = { what: '', atMs: 0 }
  return (error) => {
    const message = messageOf(error)
    const what = error instanceof SkeinError ? error.code : message
    if (what === lastWarning.what && performance.now() - lastWarning.atMs < 60_000) return
    lastWarning = { what, atMs: performance.now() }
    output.progress(`skein: scaling will be retried: ${inOneLine(message)}`)
  }
}
