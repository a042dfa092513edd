/** `skein alarm list | disarm`. It prints the same lines as etcdctl. */
import type { Client } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import { ALARM_TYPE, type AlarmMember } from '../../protocol/etcd/index.ts'
import { EXIT, exitCodeOf, usage } from '../exit.ts'
import { commandName } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'

export const ALARM_FORMS = ['list', 'disarm'] as const

/** Prints the active alarms, or those that were disarmed. */
export async function alarm(client: Client, chosen: Client, parsed: Parsed, output: Output): Promise<number> {
  const [word, ...more] = parsed.positionals
  const form = ALARM_FORMS.find((one) => one === word)
  if (form === undefined || more.length > 0) usage(`usage: ${commandName()} alarm ${ALARM_FORMS.join(' | ')}`)
  const run = async ({ maintenance }: Client): Promise<readonly AlarmMember[]> => {
    if (form === 'list') return maintenance.alarms()
    if (!parsed.flag('all-spaces')) return maintenance.disarm()
    // The hint for a full quota names this command, which must not let writes into a corrupt space.
    return maintenance.disarm((await maintenance.alarms()).filter(({ alarm: type }) => type === ALARM_TYPE.nospace))
  }
  const alarms: (AlarmMember & { readonly space?: string })[] = []
  let code: number = EXIT.ok
  if (!parsed.flag('all-spaces')) alarms.push(...(await run(chosen)))
  else if (parsed.text('space') !== undefined) usage('give --space or --all-spaces, but not both')
  else
    for (const space of await strongSpaces(client)) {
      try {
        for (const one of await run(space === 'default' ? client : client.space(space))) alarms.push({ ...one, space })
      } catch (error) {
        // A space without a quorum must not keep the others from accepting writes again.
        if (!(error instanceof SkeinError)) throw error
        output.progress(`skein: the space ${space} is skipped: ${error.message}`)
        code = exitCodeOf(error)
      }
    }
  if (output.json)
    output.object({
      [form === 'list' ? 'alarms' : 'disarmed']: alarms.map((one) => Object.assign(plain(one), { space: one.space })),
    })
  else
    for (const one of alarms)
      output.print(`memberID:${one.memberId} alarm:${nameOf(one)}${one.space ? ` space:${one.space}` : ''}`)
  return code
}

/** Available spaces and shards raise no NOSPACE alarm. */
async function strongSpaces(client: Client): Promise<readonly string[]> {
  const spaces = await client.spaces.list()
  const names = spaces.flatMap(({ name, kind, part }) => (kind === 'available' || part !== undefined ? [] : [name]))
  return [...new Set(['default', ...names])]
}

function plain(one: AlarmMember): object {
  return { memberId: one.memberId, alarm: nameOf(one) }
}

/** Returns the name from etcd's protocol. An alarm that only newer servers know is printed as its number. */
function nameOf({ alarm: type }: AlarmMember): string {
  const [name] = Object.entries(ALARM_TYPE).find(([, number]) => number === type) ?? [String(type)]
  return name.toUpperCase()
}
