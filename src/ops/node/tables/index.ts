/**
 * Exports tables to JSON lines, CSV and SQLite, and imports such files. Start with `export.ts` and `import.ts`.
 *
 * Guarantees: (1) an export reads one revision, and its file appears whole or not at all; (2) importing an export gives
 * equal records; (3) an import writes nothing before it has checked the whole file, and can be killed and repeated.
 * Never: takes a column's type from the looks of its cells; rounds a number; writes a cell that a spreadsheet would run.
 */
export { parseColumnType, spellColumnType, type ColumnType } from './columns.ts'
export { exportTables, type ExportDestination } from './export.ts'
export { importTable } from './import.ts'
export { IF_EXISTING } from './import-plan.ts'
export { readCsv, type CsvOptions } from './read-csv.ts'
export { readJsonLines } from './read-json-lines.ts'
export { FILE_FORMATS, type FileFormat } from './rows.ts'
export { readSqlite } from './sqlite.ts'
export { withStoredTypes, type TargetTable } from './stored-columns.ts'
