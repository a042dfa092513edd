/** CSV as spreadsheets save it, and as an export writes it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AnyRecord, StoredTable } from '../../../client/index.ts'
import { checkCases } from '../../../platform/base/cases.testkit.ts'
import { cellOf, csvLine, escapedText } from './cells.ts'
import { ownField, parseColumnType, surveyColumns, type ColumnType } from './columns.ts'
import { readCsv, type CsvOptions } from './read-csv.ts'
import type { SourceRow } from './rows.ts'

const STORED = [{ id: '0', name: 'Ann', total: 1, paid: true, due: '2027-01-31' }]
const HEADER = 'id,name,total,paid,due\n'

async function* streamOf<Item>(items: readonly Item[]): AsyncGenerator<Item> {
  yield* items
}

/** Reads one byte at a time, which splits every character and line end. */
async function read(
  file: string | Buffer,
  options: Partial<CsvOptions> = {},
  records: readonly AnyRecord[] = STORED,
): Promise<SourceRow[]> {
  const table = { declaration: { perTenant: false }, query: () => ({ scan: () => streamOf(records) }) }
  const bytes = streamOf(Array.from(Buffer.from(file), (byte) => Uint8Array.of(byte)))
  const all = { encoding: 'utf-8', delimiter: ',', decimal: '.', types: new Map(), ...options } as const
  const rows: SourceRow[] = []
  for await (const row of readCsv(bytes, { table: table as unknown as StoredTable, isStored: true }, all))
    rows.push(row)
  return rows
}

const typed = (types: Readonly<Record<string, string>>): Pick<CsvOptions, 'types'> => ({
  types: new Map(Object.entries(types).map(([name, type]) => [name, parseColumnType(type) ?? 'skip'])),
})

test('a cell has the type of its column, whatever it looks like', async () => {
  const file =
    '\uFEFFid,name,total,paid,due,\r\n007,1e3, 012.50 ,TRUE,2027-02-01,\r\n,,,,,\r\n\r\n,"a\r\n""b""",-1,0,2027-02,\r8,,0,false,2027-02-01T10:00:00Z,'
  assert.deepEqual(await read(file), [
    { line: 2, record: { id: '007', name: '1e3', total: 12.5, paid: true, due: '2027-02-01' } },
    { line: 5, record: { name: 'a\r\n"b"', total: -1, paid: false, due: '2027-02' } },
    { line: 7, record: { id: '8', name: '', total: 0, paid: false, due: '2027-02-01T10:00:00Z' } },
  ])
})

test('another delimiter, decimal mark and encoding are read if they are named', async () => {
  const options = { delimiter: ';', decimal: ',', ...typed({ '*': 'string', n: 'number', x: 'skip' }) } as const
  const expected = [{ line: 2, record: { name: 'Jörg €', n: 1.5 } }]
  const windows = Buffer.from('name;n;x\nJ\xF6rg \x80;1,5;y\n', 'latin1')
  assert.deepEqual(await read(windows, { ...options, encoding: 'windows-1252' }, []), expected)
  const wide = Buffer.from('\uFEFFname;n;x\r\nJörg €;1,5;y\r\n', 'utf16le')
  assert.deepEqual(await read(wide, { ...options, encoding: 'utf-16le' }, []), expected)
})

test('what is ambiguous or broken is refused with its line', async () => {
  const good = `${HEADER}1,"two\r\nlines",1,true,2027-01-01\n`
  const semicolons = `${HEADER}1,a,1.234,true,2027-01-01`.replaceAll(',', ';')
  const cases: readonly (readonly [string | Buffer, RegExp, Partial<CsvOptions>?])[] = [
    [`${good}2,a,"1,234",true,2027-01-01`, /line 4: total is "1,234", which is no plain number/],
    [`${good}2,a,$5,true,2027-01-01`, /line 4: .* no plain number/],
    [`${good}2,a,0x10,true,2027-01-01`, /line 4: .* no plain number/],
    [`${good}2,a,1234567890123456789,true,2027-01-01`, /line 4: .* cannot hold exactly/],
    [`${good}2,a,1e999,true,2027-01-01`, /line 4: .* cannot hold exactly/],
    [`${good}2,a,,true,2027-01-01`, /line 4: total is empty/],
    [`${good}2,a,1,ja,2027-01-01`, /line 4: .* neither true nor false/],
    [`${good}2,a,1,true,01/02/2027`, /line 4: .* no date/],
    [`${good}2,a,b,1,true,2027-01-01`, /line 4: it has 6 cells/],
    [`${good}2,"a,1,true,2027-01-01\n\n`, /line 4: a quote is never closed/],
    [`${good}2,a"b,1,true,2027-01-01\n`, /line 4: a quote stands/],
    [Buffer.from(`${good}2,J\xF6rg,1,true,2027-01-01`, 'latin1'), /line 4: this is no text in utf-8/],
    [Buffer.from(good, 'utf16le'), /line 1: this is no text/],
    [`${semicolons}\n2;"a"`, /line 1: the only column/, typed({ '*': 'string' })],
    [semicolons, /line 2: .* may separate thousands/, { delimiter: ';', decimal: 'unstated' }],
    [semicolons, /line 2: .* no plain number/, { delimiter: ';', decimal: ',' }],
    [`Invoices,,,,\n${good}`, /line 1: .* no single type for the column "Invoices"/],
    [good.replace('name', 'Name'), /line 1: .* column "Name"/, typed({ '*': 'string' })],
    [good.replace('paid', 'name'), /line 1: two columns/],
    ['id,name\n1,a', /line 1: no column is called "total"/],
    [good, /line 1: no column is called "totl"/, typed({ totl: 'number' })],
    ['', /line 1: the file has no row/],
  ]
  for (const [file, message, options] of cases) await assert.rejects(read(file, options), message, String(file))
  await assert.rejects(read('n\n1', {}, [{ n: 1 }, { n: '1' }]), /no single type for the column "n"/)
})

test('any records return unchanged from their cells, of which none is a formula', async () => {
  const texts = [
    '',
    "'",
    "''",
    "'tis",
    '=1+1',
    "'=1",
    ' @x',
    '-5',
    '+49',
    '\t',
    '\\N',
    "'\\N",
    'a,"b"\r\n',
    '12',
    'null',
  ]
  const pools: readonly (readonly unknown[])[] = [
    texts,
    [0, -1.5, 1e21, 5e-324, 0.1 + 0.2, 2 ** 53 + 2],
    [true, false],
    ['2027-01-31', '2027-01'],
    [[], ['=x'], { a: null }, '=x', '', -1, '\ud800', 'a\0b'],
  ]
  await checkCases({ word: 'read-csv', count: 60, reaches: [] }, async (dice) => {
    const fields = ['=name', '__proto__', 'a,b'].map((name) => {
      const blanks = dice.pick([], [null], [undefined], [null, undefined])
      return { name, pool: [...dice.pick(...pools), ...blanks] }
    })
    const records = Array.from({ length: 6 }, (_, at): AnyRecord => {
      const entries = fields
        .map(({ name, pool }) => [name, dice.pick(...pool)])
        .filter(([, value]) => value !== undefined)
      return Object.fromEntries([['id', `-${at}`], ...entries]) as AnyRecord
    })
    const columns = await surveyColumns(streamOf([records]), ['id'])
    const rows = records.map((record) => columns.map((column) => cellOf(column, ownField(record, column.name))))
    const header = columns.map(({ name }) => escapedText(name))
    for (const cell of [header, ...rows].flat()) assert.ok(!/^\s*[=+@-]/.test(cell) || Number(cell) < 0, cell)
    const types = new Map<string, ColumnType>(columns.flatMap((one) => (one.isCertain ? [] : [[one.name, one]])))
    const returned = await read([header, ...rows].map(csvLine).join(''), { types }, records)
    assert.deepEqual(
      returned.map(({ record }) => record),
      records,
    )
  })
})
