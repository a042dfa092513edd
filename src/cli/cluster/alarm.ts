/** `skein alarm list | disarm`. It prints the same lines as etcdctl. */
import type { Client } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import { ALARM_TYPE, type AlarmMember } from '../../protocol/etcd/index.ts'
import { EXIT, exitCodeOf, usage } from '../exit.ts'
import { DATA_OPTIONS, withSpaceAndCluster } from '../client-session.ts'
import { flag, type Parsed } from '../options.ts'
import type { Command } from '../command.ts'
import { noun, type Verb } from '../noun.ts'
import type { Output } from '../output.ts'

type Form = 'list' | 'disarm'

const verb = (name: Form, summary: string, allSpaces: string): Verb => ({
  name,
  summary,
  usage: '[--all-spaces]',
  options: { 'all-spaces': flag(allSpaces) },
  run: async (_words, parsed, output) =>
    withSpaceAndCluster(parsed, async (client, spaceClient) => alarm(name, client, spaceClient, parsed, output)),
})

export const ALARM_COMMAND: Command = noun({
  name: 'alarm',
  group: 'storage',
  summary: 'list or disarm the alarms that block writes',
  details: [
    'NOSPACE: a server’s database has reached --quota-bytes. Delete data and run skein reclaim, or raise the quota and disarm the alarm.',
    'CORRUPT: a server’s replica differs from the others. If a majority of them agrees, replace that server, then disarm the alarm.',
  ],
  options: DATA_OPTIONS,
  examples: ['alarm list', 'alarm disarm --all-spaces'],
  verbs: [
    verb('list', 'list the active alarms', 'every strong space, each of which has its own alarms'),
    verb('disarm', 'disarm all alarms of a space', 'every strong space, but only NOSPACE'),
  ],
})

/** Prints the active alarms, or those that were disarmed. */
export async function alarm(
  form: Form,
  client: Client,
  spaceClient: Client,
  parsed: Parsed,
  output: Output,
): Promise<number> {
  const runOn = async (space: Client): Promise<readonly AlarmMember[]> => {
    const { maintenance } = space
    if (form === 'list') return maintenance.alarms()
    if (!parsed.flag('all-spaces')) return maintenance.disarm()
    // The hint for a full quota names this command, which must not let writes into a corrupt space.
    return maintenance.disarm(await quotaAlarms(space))
  }
  const alarms: (AlarmMember & { readonly space?: string })[] = []
  let code: number = EXIT.ok
  if (!parsed.flag('all-spaces')) alarms.push(...(await runOn(spaceClient)))
  else if (parsed.text('space') !== undefined) usage('give --space or --all-spaces, but not both')
  else
    for (const space of await strongSpaces(client)) {
      try {
        for (const alarm of await runOn(space === 'default' ? client : client.space(space)))
          alarms.push({ ...alarm, space })
      } catch (error) {
        // A space without a quorum must not keep the others from accepting writes again.
        if (!(error instanceof SkeinError)) throw error
        output.progress(`skein: the space ${space} is skipped: ${error.message}`)
        code = exitCodeOf(error)
      }
    }
  if (output.json)
    output.object({
      [form === 'list' ? 'alarms' : 'disarmed']: alarms.map((alarm) =>
        Object.assign(alarmJson(alarm), { space: alarm.space }),
      ),
    })
  else
    for (const alarm of alarms)
      output.print(`memberID:${alarm.memberId} alarm:${nameOf(alarm)}${alarm.space ? ` space:${alarm.space}` : ''}`)
  return code
}

export async function quotaAlarms({ maintenance }: Client): Promise<readonly AlarmMember[]> {
  return (await maintenance.alarms()).filter(({ alarm: type }) => type === ALARM_TYPE.nospace)
}

/** Available spaces and shards raise no NOSPACE alarm. */
export async function strongSpaces(client: Client): Promise<readonly string[]> {
  const spaces = await client.spaces.list()
  const names = spaces.flatMap(({ name, kind, shard }) => (kind === 'available' || shard !== undefined ? [] : [name]))
  return [...new Set(['default', ...names])]
}

function alarmJson(alarm: AlarmMember): object {
  return { memberId: alarm.memberId, alarm: nameOf(alarm) }
}

/** Returns the name from etcd's protocol. An alarm that only newer servers know is printed as its number. */
function nameOf({ alarm: type }: AlarmMember): string {
  const [name] = Object.entries(ALARM_TYPE).find(([, number]) => number === type) ?? [String(type)]
  return name.toUpperCase()
}
