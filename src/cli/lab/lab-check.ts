/** `skein lab check`: runs a consistency checker on a recorded history. */
import { failure, SkeinError } from '../../platform/base/index.ts'
import {
  checkHistory,
  FORMATS,
  guessFormat,
  guessModel,
  LATE_MS,
  MAX_STEPS,
  MODELS,
  type CheckHistoryOptions,
  type Format,
  type HistoryVerdict,
  type ModelName,
} from '../../lab/checkers/index.ts'
import { describe, describeForPrograms, EXIT, usage } from '../exit.ts'
import { readPieces } from './history-file.ts'
import { commandName } from '../command-name.ts'
import { duration, flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import { paint, toJson, type Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { durationText } from '../duration.ts'

const VERDICT_EXIT = { yes: EXIT.ok, no: 1, unknown: 2 } as const

export const LAB_CHECK_OPTIONS: OptionSpecs = {
  model: option('MODEL', `model to check against: ${MODELS.join(', ')} (default: detected from the file)`),
  format: option('FORMAT', `format of the file: ${FORMATS.join(', ')} (default: detected from the file)`),
  initial: option('VALUE', 'initial value of a register (default: nil, or 0 in EDN files)'),
  'linearizable-keys': flag('rw-register: assume that each key is linearizable, so that real time orders its versions'),
  strict: flag('transactions: check strict serializability, which includes real-time order'),
  late: duration(`lease: how long a lease may outlive its TTL (default ${durationText(LATE_MS)})`, { unitMs: 1 }),
  'max-steps': option('N', `number of search steps after which the verdict is unknown (default ${MAX_STEPS})`),
}

/** Checks a history file and returns the verdict as exit code. Throws if the file or the options are invalid. */
export function labCheck(parsed: Parsed, output: Output): number {
  const [, file, ...rest] = parsed.positionals
  if (file === undefined || rest.length > 0) usage(`usage: ${commandName()} lab check FILE`)
  const model = modelOption(parsed)
  const option = parsed.text('format')
  const requestedFormat = option === undefined ? undefined : oneOf('format', option, FORMATS)
  const initial = parsed.text('initial')
  const maxSteps = parsed.number('max-steps', 1, Number.MAX_SAFE_INTEGER)
  const lateMs = parsed.durationMs('late', 0, Number.MAX_SAFE_INTEGER)
  const linearizableKeys = parsed.flag('linearizable-keys')
  const options = {
    linearizableKeys,
    strict: parsed.flag('strict'),
    ...(initial !== undefined && { initial }),
    ...(maxSteps !== undefined && { maxSteps }),
    ...(lateMs !== undefined && { lateMs }),
  }
  return check(file, requestedFormat, model, options, output)
}

type CommandHandler = (parsed: Parsed, output: Output) => Promise<number> | number

/** Maps errors to exit code 3, because `skein lab check` uses 1 and 2 for verdicts. */
export function withCheckerExitCodes(name: string, handler: CommandHandler): CommandHandler {
  return async (parsed, output) => {
    try {
      return await handler(parsed, output)
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code === 'internal') throw error
      output.progress(output.json ? toJson(describeForPrograms(error, EXIT.usage)) : describe(error, `lab ${name}`))
      return EXIT.usage
    }
  }
}

/** Parses `--model`, the consistency model to check. Undefined means that it is detected from the history file. */
export function modelOption(parsed: Parsed): ModelName | undefined {
  const option = parsed.text('model')
  return option === undefined ? undefined : oneOf('model', option, MODELS)
}

/** Validates the value of the option `--name`. Throws a usage error if it is not in `allowed`. */
export function oneOf<Name extends string>(name: string, value: string, allowed: readonly Name[]): Name {
  const found = allowed.find((candidate) => candidate === value)
  return found ?? usage(`--${name} must be one of ${allowed.join(', ')}, not ${JSON.stringify(value)}`)
}

function check(
  file: string,
  requestedFormat: Format | undefined,
  requestedModel: ModelName | undefined,
  options: Omit<CheckHistoryOptions, 'format' | 'model'>,
  output: Output,
): number {
  const startedMs = performance.now()
  const pieces = readPieces(file)
  const first = pieces.next().value ?? ''
  const format = requestedFormat ?? guessFormat(first)
  const model = requestedModel ?? guessModel(first, format)
  const result = checkHistory(joined(first, pieces), { format, model, needsRead: true, ...options })
  pieces.return()
  if (!result.ok) {
    const hint = `The file was read as ${format}, ${model}. If that is wrong, give --format and --model.`
    throw new SkeinError({ ...failure(result.error.code, `${file}: ${inOneLine(result.error.message)}`), hint })
  }
  const verdict = result.value
  if (output.json) output.object({ verdict: verdict.verdict, file, format, model, ...summary(verdict) })
  else print(file, model, verdict, performance.now() - startedMs, output)
  return VERDICT_EXIT[verdict.verdict]
}

function summary(verdict: HistoryVerdict): Record<string, unknown> {
  const { operations, objects, lines, explanation, anomalies, violates } = verdict
  return { operations, objects, lines, explanation, anomalies, ...(violates !== undefined && { violates }) }
}

/** The most lines printed to explain a verdict. A history from a store without isolation would produce thousands. */
const MAX_EXPLANATION_LINES = 25

const COLOURS = { yes: 'green', no: 'red', unknown: 'yellow' } as const

function verdictText(model: ModelName, { verdict, violates }: HistoryVerdict): string {
  if (verdict === 'unknown') return 'unknown'
  if (model === 'append' || model === 'rw-register') return violates === undefined ? 'no anomaly' : `not ${violates}`
  if (model === 'register' || model === 'cas-register' || model === 'kv')
    return verdict === 'yes' ? 'linearizable' : 'not linearizable'
  return verdict === 'yes' ? 'nothing wrong' : 'wrong'
}

function print(file: string, model: ModelName, verdict: HistoryVerdict, tookMs: number, output: Output): void {
  const verdictLabel = verdictText(model, verdict)
  const objectsText = verdict.objects > 1 ? ` over ${verdict.objects} objects` : ''
  output.print(
    `${paint(output, COLOURS[verdict.verdict], verdictLabel)}  ${file}: ${verdict.operations} operations${objectsText}, ${Math.ceil(tookMs)} ms`,
  )
  const { explanation } = verdict
  for (const line of explanation.slice(0, MAX_EXPLANATION_LINES)) output.print(`  ${inOneLine(line)}`)
  if (explanation.length > MAX_EXPLANATION_LINES)
    output.print(`  and ${explanation.length - MAX_EXPLANATION_LINES} more; --json prints all`)
}

function* joined(first: string, rest: Iterable<string>): Generator<string, void> {
  yield first
  yield* rest
}
