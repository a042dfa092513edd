/** Gives a server's event to the application's listener. Without one, those that matter become process warnings. */
import type { ServerEvent } from '../../../cluster/member/index.ts'
import { callback } from '../../../platform/base/index.ts'
import type { OnEvent, Runtime } from '../runtime.ts'

export function reportEvent(
  { warn, guardExitHandler }: Runtime,
  onEvent: OnEvent | undefined,
  event: ServerEvent,
): void {
  const isFinal = event.type === 'failed' || event.type === 'removed'
  if (onEvent !== undefined)
    (isFinal ? guardExitHandler(onEvent) : callback(warn, 'the function onEvent', onEvent))(event)
  else if (event.type === 'warning') warn(event.code ?? 'server-warning', event.message)
  else if (event.type === 'failed')
    warn('server-failed', `the server has failed, and restarts: ${event.violation.message}`)
  else if (event.type === 'removed') warn(event.reason.code, `${event.reason.message}. ${event.reason.hint}`)
}
