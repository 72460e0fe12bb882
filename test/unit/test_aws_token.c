/*
 * test_aws_token.c
 *	  Tests tokens for Amazon MSK and RDS against those of AWS's own programs.
 *
 * The expected tokens are from aws-msk-iam-sasl-signer-python 1.0.2 with botocore 1.45.5.
 * Its function __construct_auth_token() got the keys below.  botocore.auth's
 * get_current_datetime() returned the given time, and __get_user_agent__() our name.
 */
#include "kafka/auth/aws_token.h"
#include "unit.h"

#define SECRET "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY"

static const struct
{
	TkAwsKey	key;
	const char *region;
	time_t		now;
	const char *token;
}			tokens[] =

{
	{
		{"AKIDEXAMPLE", SECRET, NULL}, "us-east-1", 1440938160,
		"aHR0cHM6Ly9rYWZrYS51cy1lYXN0LTEuYW1hem9uYXdzLmNvbS8_QWN0aW9uPWthZmthLWNsdXN0ZXIlM0FDb25uZWN0Jlgt"
		"QW16LUFsZ29yaXRobT1BV1M0LUhNQUMtU0hBMjU2JlgtQW16LUNyZWRlbnRpYWw9QUtJREVYQU1QTEUlMkYyMDE1MDgzMCUy"
		"RnVzLWVhc3QtMSUyRmthZmthLWNsdXN0ZXIlMkZhd3M0X3JlcXVlc3QmWC1BbXotRGF0ZT0yMDE1MDgzMFQxMjM2MDBaJlgt"
		"QW16LUV4cGlyZXM9OTAwJlgtQW16LVNpZ25lZEhlYWRlcnM9aG9zdCZYLUFtei1TaWduYXR1cmU9YzQxM2E4M2JjNjRhMzM5"
		"ZTMxYTVlNWU5ZWQ5OWQ3NzhmZjg0MzIwNmI0Mjc1NDBjYWZhNTEyMmMwMWUzZTk5MyZVc2VyLUFnZW50PXRyYW5zYWN0aW9u"
		"YWxfa2Fma2E"
	},
	{
		{"ASIAEXAMPLE", SECRET, "IQoJb3JpZ2luX2VjEXAMPLE//+/=~ _-.token=="}, "eu-central-1", 1798078149,
		"aHR0cHM6Ly9rYWZrYS5ldS1jZW50cmFsLTEuYW1hem9uYXdzLmNvbS8_QWN0aW9uPWthZmthLWNsdXN0ZXIlM0FDb25uZWN0"
		"JlgtQW16LUFsZ29yaXRobT1BV1M0LUhNQUMtU0hBMjU2JlgtQW16LUNyZWRlbnRpYWw9QVNJQUVYQU1QTEUlMkYyMDI2MTIy"
		"NCUyRmV1LWNlbnRyYWwtMSUyRmthZmthLWNsdXN0ZXIlMkZhd3M0X3JlcXVlc3QmWC1BbXotRGF0ZT0yMDI2MTIyNFQwMjA5"
		"MDlaJlgtQW16LUV4cGlyZXM9OTAwJlgtQW16LVNpZ25lZEhlYWRlcnM9aG9zdCZYLUFtei1TZWN1cml0eS1Ub2tlbj1JUW9K"
		"YjNKcFoybHVYMlZqRVhBTVBMRSUyRiUyRiUyQiUyRiUzRH4lMjBfLS50b2tlbiUzRCUzRCZYLUFtei1TaWduYXR1cmU9MjRj"
		"N2RlMWVkODNkMWViZTBhNjg2YzUzNjg4OThhNjRmODg3OTAwYTI1M2ZjYTg1ZTUxZWE0YmNiY2I4YjczMiZVc2VyLUFnZW50"
		"PXRyYW5zYWN0aW9uYWxfa2Fma2E"
	},
};

static void
tokens_are_those_of_the_published_signer(void)
{
	size_t		i;

	for (i = 0; i < sizeof(tokens) / sizeof(tokens[0]); i++)
	{
		TkBuffer	token = {0};

		CHECK(tk_aws_token(&tokens[i].key, tokens[i].region, tokens[i].now, &token));
		CHECK_STR(token.data, tokens[i].token);
		CHECK_INT(token.len, strlen(tokens[i].token));
		tk_buffer_free(&token);
	}
}

/* The expected tokens are from generate_db_auth_token() of botocore 1.43.11, with the keys and times above. */
static void
tokens_for_rds_are_those_of_botocore(void)
{
	TkBuffer	token = {0};

	CHECK(tk_rds_token(&tokens[0].key, tokens[0].region, "shop.a1b2c3.us-east-1.rds.amazonaws.com:5432", "relay",
					   tokens[0].now, &token));
	CHECK_STR(token.data,
			  "shop.a1b2c3.us-east-1.rds.amazonaws.com:5432/?Action=connect&DBUser=relay&X-Amz-Algorithm=AWS4-HMAC-"
			  "SHA256&X-Amz-Credential=AKIDEXAMPLE%2F20150830%2Fus-east-1%2Frds-db%2Faws4_request&X-Amz-Date=201508"
			  "30T123600Z&X-Amz-Expires=900&X-Amz-SignedHeaders=host&X-Amz-Signature=ba403cd8228d8f7016a4fb3fc74612"
			  "890492db45e3d35eb0fd51ad125fd13c39");
	token.len = 0;
	CHECK(tk_rds_token(&tokens[1].key, tokens[1].region, "db.example:6432", "Zo\303\253's relay+1@shop", tokens[1].now,
					   &token));
	CHECK_STR(token.data,
			  "db.example:6432/?Action=connect&DBUser=Zo%C3%AB%27s%20relay%2B1%40shop&X-Amz-Algorithm=AWS4-HMAC-SHA"
			  "256&X-Amz-Credential=ASIAEXAMPLE%2F20261224%2Feu-central-1%2Frds-db%2Faws4_request&X-Amz-Date=202612"
			  "24T020909Z&X-Amz-Expires=900&X-Amz-SignedHeaders=host&X-Amz-Security-Token=IQoJb3JpZ2luX2VjEXAMPLE%2"
			  "F%2F%2B%2F%3D~%20_-.token%3D%3D&X-Amz-Signature=887510a45b86b48543f92f6680ea70ac72a65ffa8a2f4b8ee552"
			  "bd67ad2fd193");
	tk_buffer_free(&token);
}

static void
the_name_of_a_database_tells_its_region(void)
{
	static const char *const hosts[][2] = {
		{"shop.a1b2c3.eu-central-1.rds.amazonaws.com", "eu-central-1"},
		{"shop.cluster-a1b2c3.us-gov-west-1.rds.amazonaws.com", "us-gov-west-1"},
		{"shop.a1b2c3.rds.cn-north-1.amazonaws.com.cn", "cn-north-1"},
		{"shop.a1b2c3.cn-northwest-1.rds.amazonaws.com.cn", "cn-northwest-1"},
		{"shop.global-a1b2c3.global.rds.amazonaws.com", "none"},
		{".rds.amazonaws.com", "none"},
		{"db.example", "none"}
	};
	char		region[TK_AWS_REGION_MAX + 1];

	for (size_t i = 0; i < sizeof(hosts) / sizeof(hosts[0]); i++)
		CHECK_STR(tk_rds_region(hosts[i][0], region) ? region : "none", hosts[i][1]);
}

/* The case "get-vanilla" of AWS's test suite for Signature Version 4 */
static void
a_signature_is_that_of_the_test_suite(void)
{
	TkBuffer	text = {0};
	TkBuffer	signature = {0};

	tk_buffer_string(&text, "AWS4-HMAC-SHA256\n20150830T123600Z\n20150830/us-east-1/service/aws4_request\n"
					 "bb579772317eb040ac9ed261061d46c1f17a8133879d6129b6e1c25292927e63");
	CHECK(tk_aws_sign(SECRET, "20150830", "us-east-1", "service", &text, &signature));
	CHECK_BYTES(signature.data, signature.len, "5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31", 64);
	tk_buffer_free(&text);
	tk_buffer_free(&signature);
}

int
main(void)
{
	a_signature_is_that_of_the_test_suite();
	tokens_are_those_of_the_published_signer();
	tokens_for_rds_are_those_of_botocore();
	the_name_of_a_database_tells_its_region();
	return unit_done();
}
