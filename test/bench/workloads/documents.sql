-- Rows with one large and six smaller jsonb values, all of them TOASTed, 100 rows a transaction.
CREATE TABLE contracts (id bigint PRIMARY KEY, positions jsonb, buyer jsonb, seller jsonb, terms jsonb, delivery jsonb,
  payment jsonb, history jsonb);
CREATE TABLE templates AS
  SELECT template,
    (SELECT jsonb_agg(jsonb_build_object('article', md5(template || '/' || line), 'line', line, 'price', line * 0.35,
       'taxed', line % 3 > 0)) FROM generate_series(1, 560) line) AS list,
    (SELECT jsonb_object_agg('clause_' || clause, md5(template || ':' || clause))
     FROM generate_series(1, 75) clause) AS sheet
  FROM generate_series(1, 100) template;
CREATE PUBLICATION p FOR TABLE contracts;
CREATE PROCEDURE load(size bigint) LANGUAGE plpgsql AS $$
BEGIN
  FOR batch IN 0 .. size / 100 - 1 LOOP
    INSERT INTO contracts
      SELECT batch * 100 + template, list, sheet, sheet, sheet, sheet, sheet, sheet FROM templates;
    COMMIT;
  END LOOP;
END $$;
-- load
CALL load(:size);
