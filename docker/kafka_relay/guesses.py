"""Guesses by a column's name and type whether it has personal data. It sees no value, so it errs both ways.

A name is split into words, and its last words say what the column has: contact_email is an address, but email_count
is not. Words for the form of a value, as in email_lower, are passed over. kafka.looks_secret() guesses the secrets.
"""
import re

# The categories of pg_type that can't hold most personal data: booleans, times, intervals, enums and ranges
PLAIN_CATEGORIES = "BDTER"
NUMBERS = "N"

FORM = (r"(_(hash|hashed|digest|encrypted|enc|ciphertext|crypt|plain|plaintext|raw|value|text|json|data|pem|b64|base64"
        r"|hex|bytes|md5|sha|bcrypt|iv|old|new|lower|normalized|canonical|\d+))*")

# A hash keeps such values comparable.
IDENTIFYING = r"""
    e_?mails?(_addr(ess)?(es)?)? | mail | (tele|cell|mobile)?_?phone(_?(number|no|num))? | mobile(_(number|no))? | fax
  | msisdn | user_?name | login | ip(_?addr(ess)?)? | remote_addr | mac_addr(ess)? | ssn | iban
  | (social_security|passport|licen[cs]e|card|account|tax|vat|national_insurance)_(number|no|num)
  | (tax|national|passport)_id | passport | credit_card"""
DESCRIBING = r"""
    (first|last|middle|given|family|maiden|full|real|legal|nick|sur|fore|holder|customer|contact|author)_?name
  | (^|(user|owner|author|sender)_)display_?name
  | street(_?(name|address))? | address(_line)? | (post|postal|zip)_?code | zip | user_agent | avatar(_url)?
  | gender | sex | ethnicity | religion | nationality | diagnosis"""
OF_ANY_TYPE = "birth_?(date|day) | date_of_birth | dob | born_(at|on) | salary | latitude | longitude | gender | sex"

# In such a table a column "name" is that of a person.
OF_PEOPLE = "user | customer | person | people | employee | member | contact | patient | profile | author | student"


def split_words(name: str) -> str:
    """Returns apiKey2 or "API key 2" as api_key_2."""
    return "_".join(re.findall(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+|\d+|[^\W\d_A-Za-z]+", name)).lower()


def ends_with(pattern: str, words: str, form: str = FORM) -> bool:
    return bool(re.search(f"(^|_)({pattern}){form}$", words, re.VERBOSE))


def propose_mask(table: str, column: str, category: str) -> str | None:
    """Returns a mask for a column that looks personal."""
    words = split_words(column)
    if category == "B":
        return None
    if ends_with(OF_ANY_TYPE, words):
        return "omit"
    if category in PLAIN_CATEGORIES:
        return None
    if ends_with(IDENTIFYING, words):
        return "hash"
    is_name = words == "name" and ends_with(OF_PEOPLE, split_words(table), "s?")
    return "omit" if is_name or category != NUMBERS and ends_with(DESCRIBING, words) else None
