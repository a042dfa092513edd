/**
 * Validates a forwarded command before it enters the log. Every replica must apply every entry, so one bad entry from a
 * faulty member could crash the whole group.
 */
import { failure, type Failure, type MemberId, type SpaceId } from '../../../platform/base/index.ts'
import { decodeCommand, decodeMemberChange, type PeerFrame } from '../../../protocol/wire/index.ts'
import { operationOf, termOf } from '../apply/operations.ts'

/** Returns why a forwarded proposal is invalid, or undefined if its sender may propose it. */
export function checkCommand(
  frame: Extract<PeerFrame, { type: 'proposal' }>,
  from: MemberId,
  space: SpaceId,
): Failure | undefined {
  const decoded = decodeCommand(frame.command)
  if (!decoded.ok) return decoded.error
  const command = decoded.value
  if (command.server !== from || command.incarnation !== frame.incarnation || command.sequence !== frame.sequence)
    return failure('protocol-error', 'the forwarded proposal names another origin than the member that sent it')
  if (command.space !== space)
    return failure('protocol-error', `the forwarded proposal is for space ${command.space}, not ${space}`)
  if (command.kind === 'member') {
    const change = decodeMemberChange(command.body)
    return change.ok ? undefined : change.error
  }
  const operation = operationOf(command)
  if (!operation.ok) return operation.error
  const isBootstrapCommand = operation.value.type === 'auth' && operation.value.request.type === 'begin'
  return termOf(operation.value) === undefined && !isBootstrapCommand
    ? undefined
    : failure(
        'protocol-error',
        `a command of the kind "${command.kind}" cannot be forwarded: only the leader itself proposes it`,
      )
}
