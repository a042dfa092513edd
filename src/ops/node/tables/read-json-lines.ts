/** Reads JSON lines: one record in each line. */
import { isJsonObject } from '../../../protocol/wire/index.ts'
import { parseJson } from './cells.ts'
import { refuseLine, type SourceRow } from './rows.ts'
import { decodedText, linesOf } from './text-lines.ts'

export async function* readJsonLines(bytes: AsyncIterable<Uint8Array>, encoding: string): AsyncGenerator<SourceRow> {
  let line = 0
  for await (const lines of linesOf(decodedText(bytes, encoding))) {
    for (const text of lines) {
      line++
      if (text.trim() === '') continue
      const record = parseJson(text, line, 'it')
      if (!isJsonObject(record))
        refuseLine(line, 'it is no JSON object', "Write one record in each line. jq -c '.[]' converts a list.")
      yield { line, record }
    }
  }
}
