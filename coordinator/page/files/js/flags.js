// The coordinator words its messages for the command line. A flag is of no use here, unless it is part of a whole command.

/** @param {string} clause */
const hasBareFlag = (clause) => /(^|[ (])--[a-z]/.test(clause.replace(/\b(redfleet|redis-cli|valkey-cli|systemctl|consul) .*/, ''));

/**
 * withoutFlags removes the parentheses and clauses of a line that refer to a flag.
 * @param {string} line
 * @returns {string}
 */
export function withoutFlags(line) {
  if (!line.includes('--')) return line;
  const plain = line.replace(/ within --[a-z]+/g, ' in time').replace(/ \([^()]*\)/g, (aside) => (hasBareFlag(aside) ? '' : aside));
  return plain.split(/(?=; |, or |\. )/).filter((clause) => !hasBareFlag(clause)).join('').replace(/^(; |, or |\. )/, '');
}
