/** The verbs of `skein queue`. */
import { codecs, type Client, type JobQueue } from '../../client/index.ts'
import { utf8 } from '../../platform/base/index.ts'
import { DATA_OPTIONS, withSpace } from '../client-session.ts'
import type { Command } from '../command.ts'
import { commandName } from '../command-name.ts'
import { EXIT, usage } from '../exit.ts'
import { noun, rejectUsage, type Verb } from '../noun.ts'
import { flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { listQueues, showQueue } from './queue.ts'
import { cancel, forDeadJobs, promote, retryWithPlan } from './queue-changes.ts'
import { FLOW_OPTIONS, flowChangeOf, RETENTION_OPTIONS, retentionChangeOf } from './queue-flow.ts'
import { JOB_OPTIONS, showJob } from './queue-job.ts'
import { listJobs, LISTING_OPTIONS, listSchedules } from './queue-listings.ts'
import { checkName, hasUnnamedQueue } from './queue-names.ts'

type QueueContext = {
  readonly client: Client
  readonly name: string
  readonly queue: JobQueue<Uint8Array>
  readonly parsed: Parsed
  readonly output: Output
}

/** `act` gets the argument after the queue's name. It resolves with an exit code, or with nothing if it succeeds. */
const inQueue =
  (act: (context: QueueContext, id: string | undefined) => Promise<number | void>): Verb['run'] =>
  async ([name = '', id], parsed, output) =>
    withSpace(parsed, async (client) => {
      // It is probably an unset shell variable, unless a program has made such a queue.
      if (name === '' && !(await hasUnnamedQueue(client))) usage('the name of a queue cannot be empty')
      const code = await act({ client, name, queue: client.queue(name, codecs.bytes), parsed, output }, id)
      return typeof code === 'number' ? code : EXIT.ok
    })

/** Rejects an unknown name. If it is a verb, the real name was probably left out. */
async function requireQueue({ client, name, output }: QueueContext): Promise<void> {
  const verb = VERBS.find((candidate) => candidate.name === name)
  await checkName(client, name, output, verb && `As a verb: ${commandName()} queue ${name} ${verb.usage}`)
}

const pauseVerb = (name: 'pause' | 'resume', summary: string): Verb => ({
  name,
  summary,
  usage: 'NAME',
  run: inQueue(async (context) => {
    await requireQueue(context)
    await context.queue[name]()
    await showQueue(context.client, context.name, context.output)
  }),
})

const RESTORED: OptionSpecs = {
  restored: flag('every queue that skein restore has paused, in all spaces unless --space names one'),
}
const RESUME_ONE: Verb = pauseVerb('resume', 'resume delivering jobs')
const RESUME: Verb = {
  ...RESUME_ONE,
  usage: 'NAME | --restored',
  options: RESTORED,
  async run(words, parsed, output) {
    if (parsed.flag('restored') !== (words.length === 0)) rejectUsage('queue', RESUME)
    if (words.length > 0) return RESUME_ONE.run(words, parsed, output)
    return (await import('./queue-resume.ts')).resumeRestored(parsed, output)
  },
}

const ALL_DEAD: OptionSpecs = { 'all-dead': flag('every job in the dead-letter queue') }
const ACTIVE: OptionSpecs = {
  active: flag('cancel it even if it has started; a job with steps then compensates'),
  force: flag('remove it and its unfinished children at once, without compensation'),
}
const SETTINGS: OptionSpecs = {
  batched: flag('let workers hold more jobs at once, for more throughput'),
  unbatched: flag('give every job its own keys again'),
  ...FLOW_OPTIONS,
  ...RETENTION_OPTIONS,
}

const RETRY: Verb = {
  name: 'retry',
  summary: 'requeue dead-lettered jobs',
  usage: 'NAME ID [--value TEXT] [--from STEP] [--dry-run] | NAME --all-dead',
  options: {
    ...ALL_DEAD,
    value: option('TEXT', 'replace the job’s value (default: unchanged)'),
    from: option('STEP', 'run this step again, and those that depend on it (default: only a failed one)'),
    'dry-run': flag('list the steps that would run again, and change nothing'),
  },
  details: ['A job that has exhausted its attempts stays in the dead-letter queue until you retry or delete it.'],
  examples: ['retry mails --all-dead', 'retry orders 42 --from price'],
  run: inQueue(async (context, id) => {
    const { queue, parsed, output } = context
    const [value, from] = [parsed.text('value'), parsed.text('from')]
    const isDryRun = parsed.flag('dry-run')
    if (((value ?? from) !== undefined || isDryRun) && id === undefined) rejectUsage('queue', RETRY)
    await checkSelection(context, id, RETRY)
    const changed = { ...(value !== undefined && { value: utf8(value) }), ...(from !== undefined && { from }) }
    if (id !== undefined && (from !== undefined || isDryRun)) return retryWithPlan(queue, id, changed, isDryRun, output)
    return forDeadJobs(queue, id, output, 'retried', async (dead) => queue.dead.retry(dead, changed))
  }),
}

const DELETE: Verb = {
  name: 'delete',
  summary: 'delete dead-lettered jobs',
  usage: 'NAME ID | NAME --all-dead',
  options: ALL_DEAD,
  run: inQueue(async (context, id) => {
    const { queue, output } = context
    await checkSelection(context, id, DELETE)
    return forDeadJobs(queue, id, output, 'forgotten', async (dead) => queue.dead.delete(dead))
  }),
}

async function checkSelection(context: QueueContext, id: string | undefined, verb: Verb): Promise<void> {
  if (context.parsed.flag('all-dead') !== (id === undefined)) rejectUsage('queue', verb)
  if (id === undefined) await requireQueue(context)
}

const CONFIGURE: Verb = {
  name: 'configure',
  summary: 'set a queue’s limits, default job options, retention or batching',
  usage: 'NAME [--concurrency N] [--rate N/DURATION] [--batched | --unbatched] …',
  options: SETTINGS,
  examples: ['configure mails --rate 50/1s --group-concurrency 1', 'configure mails --attempts 5 --backoff 30s'],
  run: inQueue(async (context) => {
    const { client, name, queue, parsed, output } = context
    const [batches, unbatches, flow] = [parsed.flag('batched'), parsed.flag('unbatched'), flowChangeOf(parsed)]
    const retention = retentionChangeOf(parsed)
    const hasSettings = batches || (flow ?? retention) !== undefined
    if ((batches && unbatches) || (!hasSettings && !unbatches)) rejectUsage('queue', CONFIGURE)
    // A queue may be configured before its first job.
    if (!hasSettings) await requireQueue(context)
    await queue.configure({ ...flow, ...retention, ...((batches || unbatches) && { batched: batches }) })
    await showQueue(client, name, output)
  }),
}

const VERBS: readonly Verb[] = [
  {
    name: 'list',
    summary: 'list the queues, with their numbers of jobs',
    usage: '',
    run: async (_words, parsed, output) => withSpace(parsed, async (client) => listQueues(client, output)),
  },
  {
    name: 'show',
    summary: 'show a queue’s state and latest failure, or a job’s, with its steps',
    usage: 'NAME [ID] [--all-steps]',
    options: JOB_OPTIONS,
    examples: ['show mails', 'show mails welcome-ann'],
    run: inQueue(async (context, id) => {
      const { client, name, parsed, output } = context
      if (id !== undefined) return showJob(client, { queue: name, id, allSteps: parsed.flag('all-steps') }, output)
      await requireQueue(context)
      await showQueue(client, name, output)
      return EXIT.ok
    }),
  },
  {
    name: 'jobs',
    summary: 'list a queue’s jobs, with their values and errors',
    usage: 'NAME [--state STATE] [--limit N]',
    options: LISTING_OPTIONS,
    details: [
      'Waiting jobs are in the order in which they will run, and dead and done ones newest first. TIME is when a job is due, has failed or has completed, or else when it was pushed.',
    ],
    examples: ['jobs mails --state dead'],
    run: inQueue(async (context) => {
      await requireQueue(context)
      await listJobs(context.queue, context.parsed, context.output)
    }),
  },
  {
    name: 'schedules',
    summary: 'list a queue’s stored schedules, with their last and next ticks',
    usage: 'NAME',
    run: inQueue(async (context) => {
      await requireQueue(context)
      await listSchedules(context.queue, context.output)
    }),
  },
  {
    name: 'promote',
    summary: 'run a delayed job now, including one that awaits a retry',
    usage: 'NAME ID',
    run: inQueue(async ({ queue, output }, id = '') => promote(queue, id, output)),
  },
  {
    name: 'cancel',
    summary: 'cancel a waiting or delayed job, or with --active one that has started',
    usage: 'NAME ID [--active | --force]',
    options: ACTIVE,
    run: inQueue(async ({ queue, parsed, output }, id = '') =>
      cancel(queue, id, { active: parsed.flag('active'), force: parsed.flag('force') }, output),
    ),
  },
  RETRY,
  DELETE,
  pauseVerb('pause', 'stop delivering jobs; active jobs continue'),
  RESUME,
  CONFIGURE,
]

export const QUEUE_COMMAND: Command = noun({
  name: 'queue',
  group: 'coordination',
  summary: 'inspect, pause and configure job queues, and retry or cancel their jobs',
  details: ['NAME is the name in client.queue(NAME).'],
  options: DATA_OPTIONS,
  examples: ['queue list', 'queue show mails', 'queue jobs mails --state dead', 'queue retry mails --all-dead'],
  verbs: VERBS,
  defaultVerb: () => 'list',
})
