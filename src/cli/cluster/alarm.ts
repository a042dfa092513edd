/** `skein alarm list | disarm`. It prints the same lines as etcdctl. */
import type { Client } from '../../client/index.ts'
import type { AlarmMember } from '../../protocol/etcd/index.ts'
import { ALARM_TYPE } from '../../protocol/etcd/index.ts'
import { EXIT, usage } from '../exit.ts'
import { commandName } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'

export const ALARM_FORMS = ['list', 'disarm'] as const

/** Prints the active alarms, or those that were disarmed. */
export async function alarm(client: Client, parsed: Parsed, output: Output): Promise<number> {
  const [word, ...more] = parsed.positionals
  const form = ALARM_FORMS.find((one) => one === word)
  if (form === undefined || more.length > 0) usage(`usage: ${commandName()} alarm ${ALARM_FORMS.join(' | ')}`)
  const alarms = await (form === 'list' ? client.maintenance.alarms() : client.maintenance.disarm())
  if (output.json) output.object({ [form === 'list' ? 'alarms' : 'disarmed']: alarms.map(plain) })
  else for (const one of alarms) output.print(`memberID:${one.memberId} alarm:${nameOf(one)}`)
  return EXIT.ok
}

function plain(one: AlarmMember): object {
  return { memberId: one.memberId, alarm: nameOf(one) }
}

/** Returns the name from etcd's protocol. An alarm that only newer servers know is printed as its number. */
function nameOf({ alarm: type }: AlarmMember): string {
  const [name] = Object.entries(ALARM_TYPE).find(([, number]) => number === type) ?? [String(type)]
  return name.toUpperCase()
}
