/** Get, Put and Delete of a bucket's lifecycle configuration. */
import type { Result } from '../../../platform/base/index.ts'
import { ok, toHex } from '../../../platform/base/index.ts'
import { deleting, putting, range } from '../../metadata/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { emptyAnswer } from '../answer.ts'
import type { Ask } from '../ask.ts'
import { guardCompares, guardRanges, judgeGuards } from '../guard.ts'
import type { Problem } from '../problem.ts'
import { problem } from '../problem.ts'
import type { BodyOperation, Context, Operation } from '../service-types.ts'
import { readRules } from './configuration.ts'
import { notingDay } from './ending.ts'
import { rulesKey } from './keys.ts'

const RANDOM_BYTES = 12
/** Without this response header, Terraform waits for minutes and then fails. */
const SIZES = [['x-amz-transition-default-minimum-object-size', 'all_storage_classes_128K']] as const
const NO_RULES = problem('NoSuchLifecycleConfiguration', 'The bucket has no rules that end objects.')
const ONLY_ROOT: Result<never, Problem> = problem('AccessDenied', 'Only root may say when objects of a bucket end.')

export const getRules: Operation = ({ store }, ask, reply) =>
  store.read([...guardRanges(ask), range(rulesKey(ask.bucket))], ask.untilMs, (answers) => {
    const rest = answers.ok ? judgeGuards(ask, answers.value) : answers
    if (!rest.ok) return reply(rest)
    const body = rest.value[0]?.kvs[0]?.value
    return reply(
      body === undefined ? NO_RULES : ok({ status: 200, contentType: 'application/xml', body, fields: SIZES }),
    )
  })

export const putRules: BodyOperation = (context, ask, { bytes }, reply) => {
  const rules = readRules(bytes, () => toHex(context.random.bytes(RANDOM_BYTES)))
  if (!rules.ok) return reply(rules)
  const moment = { nowMs: context.clock.wallMs(), dayMs: context.dayMs }
  const success = [putting(rulesKey(ask.bucket), rules.value), notingDay(ask.bucket, moment)]
  return write(context, ask, success, (answer) => {
    if (!answer.ok) return reply(answer)
    context.rules.note(ask.bucket, rules.value)
    return reply(ok(emptyAnswer(200, SIZES)))
  })
}

export const deleteRules: Operation = (context, ask, reply) =>
  write(context, ask, [deleting(rulesKey(ask.bucket))], (answer) => {
    if (!answer.ok) return reply(answer)
    context.rules.note(ask.bucket, undefined)
    return reply(ok(emptyAnswer(204)))
  })

function write(
  { store }: Context,
  ask: Ask,
  success: readonly RequestOp[],
  done: (written: Result<void, Problem>) => void,
): void {
  store.read(guardRanges(ask), ask.untilMs, (answers) => {
    const rest = answers.ok ? judgeGuards(ask, answers.value) : answers
    if (!rest.ok) return done(rest)
    if (ask.user !== undefined) return done(ONLY_ROOT)
    return store.commit({ compare: guardCompares(ask), success, failure: [] }, { ...ask, frees: true }, (result) => {
      if (!result.ok) return done(result)
      return done(result.value.succeeded ? ok() : problem('SlowDown', 'The bucket has changed meanwhile: try again.'))
    })
  })
}
