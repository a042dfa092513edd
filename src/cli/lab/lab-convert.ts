/**
 * `skein lab convert` converts a history of client operations to another checker's format, such as Jepsen's EDN. The
 * input is a history file or a recorded simulation run.
 */
import { closeSync, fstatSync, ftruncateSync, openSync, writeSync } from 'node:fs'
import { failure, SkeinError } from '../../platform/base/index.ts'
import {
  convertHistory,
  FORMATS,
  guessFormat,
  guessModel,
  historyLines,
  type Converted,
  type ConvertOptions,
  type Format,
  type ModelName,
} from '../../lab/checkers/index.ts'
import { buildOf } from './build-id.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { rereadable } from './history-file.ts'
import { rerun } from './rerun.ts'
import { LAB_CHECK_OPTIONS, modelOption, oneOf } from './lab-check.ts'
import { commandName } from '../command-name.ts'
import { flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { readRun } from './reproducer-file.ts'
import { unwritable } from '../../ops/node/index.ts'

const { format, model, initial } = LAB_CHECK_OPTIONS

export const LAB_CONVERT_OPTIONS: OptionSpecs = {
  ...(format && { format }),
  ...(model && { model }),
  ...(initial && { initial }),
  to: option('FORMAT', `output format: ${FORMATS.join(', ')} (required)`),
  key: option(
    'KEY',
    'keep only this key’s operations and omit its name, for single-register checkers (default: all keys)',
  ),
  absent: option('VALUE', 'edn, jepsen-log: placeholder for a missing value, such as :none (default nil)'),
  weaker: flag('simplify what FORMAT cannot express; an invalid history may then pass'),
}

/** Output is buffered in chunks of this many characters. */
const PIECE = 64 * 1024
/** Recognises a reproducer file (a recorded simulation run) by its first characters. */
const IS_RUN = /^\{\s*"format": "skein-run"/

/**
 * Throws, and writes nothing, if the history file is invalid or the target format cannot express one of its operations.
 */
export async function labConvert(parsed: Parsed, output: Output): Promise<number> {
  const [, file, ...rest] = parsed.positionals
  const option = parsed.text('to')
  if (file === undefined || rest.length > 0 || option === undefined)
    usage(`usage: ${commandName()} lab convert FILE --to ${FORMATS.join('|')} [--out FILE]`)
  const to = oneOf('to', option, FORMATS)
  const { pieces, from, model } = await historyOf(file, parsed, output)
  const [initial, key, absent] = [parsed.text('initial'), parsed.text('key'), parsed.text('absent')]
  const options: ConvertOptions = {
    from,
    to,
    model,
    isWeaker: parsed.flag('weaker'),
    ...(initial !== undefined && { initial }),
    ...(key !== undefined && { key }),
    ...(absent !== undefined && { absent }),
  }
  const convert = (write: (line: string) => void): Converted => {
    const converted = convertHistory(pieces, options, write)
    if (converted.ok) return converted.value
    const { code, message } = converted.error
    const hint = `The file was read as ${from}, ${model}. If that is wrong, give --format and --model. If ${to} cannot express something, use --absent VALUE or --weaker.`
    throw new SkeinError({ ...failure(code, `${file}: ${inOneLine(message)}`), hint })
  }
  const out = parsed.text('out')
  const { events, weakened } = out === undefined ? convert((line) => output.print(line)) : writeLines(out, convert)
  if (weakened > 0) output.progress(`${weakened} answers were simplified, so a history that was wrong may now pass`)
  if (out !== undefined) {
    if (output.json) output.object({ file: out, from, to, events, weakened })
    else output.print(out)
  }
  return EXIT.ok
}

type ConvertSource = { readonly pieces: () => Iterable<string>; readonly from: Format; readonly model: ModelName }

/** Loads the history of client operations. A reproducer file stores none, so its simulation is rerun to get it. */
async function historyOf(file: string, parsed: Parsed, output: Output): Promise<ConvertSource> {
  const pieces = rereadable(file)
  const [beginning = ''] = pieces()
  const option = parsed.text('format')
  if (!IS_RUN.test(beginning)) {
    const from = option === undefined ? guessFormat(beginning) : oneOf('format', option, FORMATS)
    return { pieces, from, model: modelOption(parsed) ?? guessModel(beginning, from) }
  }
  const recorded = readRun(file, buildOf(), parsed.flag('anyway'))
  const { run, problems } = await rerun(recorded, {}, parsed, output)
  if (run === undefined) refuse('timed-out', `${file}: the run did not finish: ${problems.join()}`)
  const lines = run.lines ?? (run.history && historyLines(run.history))
  if (lines === undefined)
    refuse('unimplemented', `${file}: ${recorded.scenario} records no history of its clients’ operations`)
  return { pieces: () => lines, from: 'skein', model: modelOption(parsed) ?? guessModel(lines.join(''), 'skein') }
}

/**
 * Opens the output file only once there is output, so an early failure keeps its old content. After a later failure the
 * file is emptied instead of left incomplete.
 */
function writeLines(path: string, convert: (write: (line: string) => void) => Converted): Converted {
  let fd: number | undefined
  let text = ''
  const flush = (): void => {
    fd ??= openSync(path, 'w')
    writeSync(fd, text)
    text = ''
  }
  try {
    const converted = convert((line) => {
      text += `${line}\n`
      if (text.length >= PIECE) flush()
    })
    flush()
    return converted
  } catch (error) {
    if (fd !== undefined && fstatSync(fd).isFile()) ftruncateSync(fd)
    if (error instanceof SkeinError) throw error
    return unwritable(path, error)
  } finally {
    if (fd !== undefined) closeSync(fd)
  }
}
